/**
 * A tag that only Proconsul servers set and Consul agents ignore. The Raft log entries that such a server can read
 * depend on its own version, not on the Consul version in its `build` tag. The value is raised whenever new kinds of
 * entry are added.
 */
export const LOG_TAG = 'proconsul'
export const LOG_LEVEL = 1
