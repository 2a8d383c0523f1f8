/**
 * The Serf tag with which a Proconsul server advertises the Raft log entries that it can read; Consul agents ignore it.
 * The `build` tag cannot show this, since it holds a Consul version, not Proconsul's own. The tag's value, `LOG_LEVEL`,
 * is raised whenever new kinds of entry are added.
 */
export const LOG_TAG = 'proconsul'
export const LOG_LEVEL = 1
