/** The judges of every plan. Features add their own. */
import type { Judge, Walk } from '../walk.ts'
import { judgeCatalog } from './catalog.ts'
import { monitorDiscovery } from './discovery.ts'
import { judgeKeys, recordKeys } from './keys.ts'
import { judgeMembers, judgeVoters } from './membership.ts'
import { judgeRegistrations } from './registrations.ts'
import { monitorSessions, openSessions } from './sessions.ts'

/** They are asked between steps, in this order, and may complain until the cluster must have settled. */
export const JUDGES: Record<string, Judge> = {
  members: judgeMembers,
  voters: judgeVoters,
  registrations: judgeRegistrations,
  catalog: judgeCatalog,
  keys: judgeKeys,
  'new-sessions': openSessions,
}

/** They run throughout, also during the steps. */
export const MONITORS: ((walk: Walk) => void)[] = [monitorDiscovery, monitorSessions, recordKeys]
