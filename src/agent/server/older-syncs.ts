/**
 * Names the sender of the syncs of agents that do not name it themselves (model/catalog/sender.ts). Only the server that
 * such an agent has dialed can tell, by the address of the connection.
 */
import { splitHostPort } from '../../base/net/host-port.ts'
import type { SerfMember } from '../../core/gossip/roster.ts'
import { isAgentSync } from '../../core/leader/reconcile.ts'
import type { RegisterRequest } from '../../model/catalog/catalog.ts'
import { senderOf, sentBy } from '../../model/catalog/sender.ts'
import type { Caller } from '../../model/rpc.ts'

export interface KnownAgents {
  /** The LAN members with this name. */
  named(name: string): readonly SerfMember[]
  /** Those of the LAN and the WAN. */
  members(): readonly SerfMember[]
}

/** Wraps the caller behind the RPC port. */
export function namingOlderSyncs(caller: Caller, { named, members }: KnownAgents): Caller {
  /** An agent also forwards its clients' registrations, so the caller must not be known under another name. */
  function isFromOwnAgent(request: RegisterRequest, from: string | undefined): boolean {
    if (senderOf(request) !== 'unknown' || !isAgentSync(request) || from === undefined) return false
    const { host } = splitHostPort(from)
    if (host !== request.Address) return false
    const isCaller = ({ addr }: SerfMember) => addr === host
    return named(request.Node).some(isCaller) || !members().some(isCaller)
  }

  return {
    call(method, args, context) {
      const isSync = method === 'Catalog.Register' && isFromOwnAgent(args as RegisterRequest, context?.activity?.from)
      return caller.call(method, isSync ? { ...args, ...sentBy('own-agent') } : args, context)
    },
    peek: caller.peek,
  }
}
