/** Why something is removed from the catalog, and who asked for it. The history records both (history.ts). */

/** The causes that an agent may report with a removal. The servers cannot verify them. */
export const AGENT_CAUSES = ['request', 'reload', 'critical-timeout', 'unknown-to-agent', 'replaced'] as const

export type Cause =
  | (typeof AGENT_CAUSES)[number]
  | 'lease-expired'
  | 'node-left'
  | 'node-reaped'
  | 'node-unreachable'
  | 'expired'
  | 'unknown'

export interface Origin {
  Cause: Cause
  /** The token of a request that an agent accepted, and passes on with a token of its own. */
  AccessorID: string
  /** The address from which the HTTP request came. */
  Address: string
}

/** The arguments of a method that can remove something. Consul ignores the field. */
export interface WithOrigin {
  Origin?: Origin | undefined
}

/** Room for an IPv6 address with a zone, and for a UUID. */
const CHARS_MAX = 64

export function originOf(Cause: Cause): Origin {
  return { Cause, AccessorID: '', Address: '' }
}

export function requestOrigin(Address: string, AccessorID = ''): Origin {
  return { Cause: 'request', AccessorID, Address }
}

/** Limits what another agent reports, so that it cannot fill the log or claim a decision of the leader. */
export function reportedOrigin({ Cause, AccessorID, Address }: Origin): Origin {
  return {
    Cause: AGENT_CAUSES.find((cause) => cause === Cause) ?? 'unknown',
    AccessorID: AccessorID.slice(0, CHARS_MAX),
    Address: Address.slice(0, CHARS_MAX),
  }
}
