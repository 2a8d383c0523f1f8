/** The helpers that the client loads on first use. */
export { announceOnNode } from './announce-on-node.ts'
export { discover } from './discover.ts'
export { elect } from './elect.ts'
export { acquireLock, acquireSemaphore } from './lock.ts'
export { watchPrefix } from './watch-prefix.ts'
