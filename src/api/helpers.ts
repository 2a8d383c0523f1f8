/** The helpers that the client loads on first use. */

export { elect } from './coordination/elect.ts'
export { watchLeader } from './coordination/leader.ts'
export { acquireLock, acquireSemaphore } from './coordination/lock.ts'
export { announceOnNode } from './services/announce-on-node.ts'
export { discover } from './services/discover.ts'
export { watchKey } from './watching/watch-key.ts'
export { watchPrefix } from './watching/watch-prefix.ts'
