/* jemalloc options, read before main. The defaults suit a dedicated host: four arenas per core, and
   unused pages released after ten seconds. With those, a replica holds twice the memory it needs
   after a burst such as receiving a snapshot. Override with the _RJEM_MALLOC_CONF variable. */
const char *_rjem_malloc_conf = "narenas:4,dirty_decay_ms:1000,muzzy_decay_ms:0";
