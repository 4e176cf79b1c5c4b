// The entry point of the single executable that `make dist` ships, which stores the programs' shared code only once.
// As in BusyBox, each program is a symbolic link to the executable, and the link's name selects what runs.
#include <stdio.h>
#include <string.h>

int kvnode_main(int, char **);
int kvctl_main(int, char **);
int sstdump_main(int, char **);
int walreplay_main(int, char **);
int kvbench_main(int, char **);

static const struct {
    const char *name;
    int (*run)(int, char **);
} programs[] = {
    {"kvnode", kvnode_main},       {"kvctl", kvctl_main},     {"sstdump", sstdump_main},
    {"walreplay", walreplay_main}, {"kvbench", kvbench_main},
};

int main(int count, char **arguments) {
    const char *path = count > 0 ? arguments[0] : "";
    const char *slash = strrchr(path, '/');
    const char *name = slash ? slash + 1 : path;
    for (size_t i = 0; i < sizeof programs / sizeof *programs; i++) {
        if (strcmp(name, programs[i].name) == 0) return programs[i].run(count, arguments);
    }
    fputs("This file contains several programs. Run it through one of these links:", stderr);
    for (size_t i = 0; i < sizeof programs / sizeof *programs; i++) fprintf(stderr, " %s", programs[i].name);
    fputs("\n", stderr);
    return 64;
}
