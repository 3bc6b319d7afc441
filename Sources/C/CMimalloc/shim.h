// All that is wanted of <mimalloc.h>.
int mi_version(void);
void mi_option_set_default(int option, long value);
void mi_register_error(void (*handler)(int error, void *argument), void *argument);
