#include <algorithm>
#include <memory>
#include <string_view>
#include <type_traits>
#include <utility>
