// All that is wanted of <mimalloc.h>.
int mi_version(void);
void mi_option_set_default(int option, long value);
