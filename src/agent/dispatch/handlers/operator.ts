/**
 * Operator RPC handlers: Raft configuration, server health and autopilot. Source: Consul's
 * agent/consul/operator_raft_endpoint.go and operator_autopilot_endpoint.go.
 */

import { quoteGo } from '../../../base/go/flags.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { type ServerIdentity, serverOf } from '../../../core/leader/autopilot.ts'
import { autopilotState } from '../../../core/leader/autopilot-state.ts'
import { requirePermission } from '../../../core/methods/errors.ts'
import type { Server } from '../../../core/raft/messages.ts'
import { nodeKey } from '../../../core/store/engine/tables.ts'
import type { Store } from '../../../core/store/store.ts'
import type { EnrollmentMethods } from '../../../model/cluster/enrollment.ts'
import type { OperatorHealthReply } from '../../../model/cluster/operator.ts'
import type { ReplicaMethods } from '../../../model/cluster/replicas.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Authorize } from '../../acl/resolved-token.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Handlers } from '../routing.ts'
import type { SkipEntryHandlers } from './entry-steps.ts'

export type OperatorHandlers = Pick<
  Handlers,
  Exclude<
    Extract<keyof Handlers, `Operator.${string}`>,
    | 'Operator.Top'
    | 'Operator.Denials'
    | 'Operator.Diagnose'
    | 'Operator.Federation'
    | keyof SkipEntryHandlers
    | keyof ReplicaMethods
    | keyof EnrollmentMethods
  >
>

export interface OperatorDeps {
  datacenter: string
  store: Pick<Store, 'read'>
  replica: Pick<Replica, 'status' | 'role' | 'change' | 'transfer'>
  members(): SerfMember[]
  health(): Promise<OperatorHealthReply>
  dismissServer(name: string): Promise<boolean>
  authorize: Authorize
  log: Log
}

export function operatorHandlers(deps: OperatorDeps): OperatorHandlers {
  const { datacenter, store, replica, members, health, authorize, log } = deps
  const servers = () => replica.status().configuration.servers

  /**
   * Removes a server from the Raft configuration. Raft refuses to remove the last voter, and a removed server that is
   * still alive may be added again.
   */
  async function remove(server: Server | undefined, description: string, logFields: Record<string, string>) {
    if (server === undefined) throw new ConsulError('refused', `${description} was not found in the Raft configuration`)
    try {
      await replica.change({ kind: 'remove', id: server.id })
    } catch (error) {
      log.warn('Failed to remove Raft peer', { ...logFields, error: messageOf(error) })
      throw error
    }
    log.warn('Removed Raft peer', logFields)
    return {}
  }

  /** Last log index by server ID. Empty if autopilot has no health report, as with servers on old Raft protocols. */
  async function lastIndexesSeen(): Promise<Map<string, number>> {
    try {
      return new Map((await health()).Servers?.map(({ ID, LastIndex }) => [ID, LastIndex]))
    } catch (error) {
      if (error instanceof ConsulError) return new Map()
      throw error
    }
  }

  return {
    async 'Operator.RaftGetConfiguration'({ Token }) {
      requirePermission(await authorize(Token), 'operator', 'read', '')
      const lastIndexes = replica.role().leading ? await lastIndexesSeen() : new Map<string, number>()
      const byId = new Map(members().map((member) => [serverOf(member, datacenter)?.id, member]))
      const byAddress = new Map(members().map((member) => [serverOf(member, datacenter)?.address, member]))
      const { leader } = replica.role()
      return {
        Servers: servers().map(({ id, address, suffrage }) => {
          const member = byId.get(id) ?? byAddress.get(address)
          return {
            ID: id,
            Node: member?.name ?? '(unknown)',
            Address: address,
            Leader: address === leader?.address,
            ProtocolVersion: member === undefined ? 'unknown' : (member.tags.raft_vsn ?? ''),
            Voter: suffrage === 'voter',
            ...(lastIndexes.has(id) ? { LastIndex: lastIndexes.get(id) } : {}),
          }
        }),
        Index: 0,
      }
    },
    async 'Operator.RaftRemovePeerByAddress'({ Address, Token }) {
      requirePermission(await authorize(Token), 'operator', 'write', '')
      const found = servers().find(({ address }) => address === Address)
      return remove(found, `address ${quoteGo(Address)}`, { peer: Address })
    },
    async 'Operator.RaftRemovePeerByID'({ ID, Token }) {
      requirePermission(await authorize(Token), 'operator', 'write', '')
      const found = servers().find(({ id }) => id === ID)
      return remove(found, `id ${quoteGo(ID)}`, { peer_id: ID })
    },
    async 'Operator.AutopilotGetConfiguration'({ Token }) {
      return autopilotConfiguration(store, await authorize(Token))
    },
    async 'Operator.ServerHealth'({ Token }) {
      requirePermission(await authorize(Token), 'operator', 'read', '')
      return health()
    },
    async 'Operator.AutopilotState'({ Token }) {
      requirePermission(await authorize(Token), 'operator', 'read', '')
      const found = await health()
      if (found.Servers === null) throw new ConsulError('refused', 'Failed to get autopilot state: no state found')
      const identities = new Map<string, ServerIdentity>()
      for (const member of members()) {
        const server = serverOf(member, datacenter)
        if (server !== undefined) identities.set(server.id, server)
      }
      return autopilotState(found, (id) => {
        const server = identities.get(id)
        const node = server && store.read((txn) => txn.get('nodes', nodeKey(server.name)))
        return { raftVersion: server?.raftVersion ?? 0, meta: node?.Meta ?? null }
      })
    },
    async 'Operator.DismissServer'({ Name, Token }) {
      requirePermission(await authorize(Token), 'operator', 'write', '')
      return { Dismissed: await deps.dismissServer(Name) }
    },
    async 'Operator.TransferLeader'({ ID, Token }) {
      requirePermission(await authorize(Token), 'operator', 'write', '')
      if (ID !== '' && !servers().some(({ id }) => id === ID)) {
        throw new ConsulError('refused', `Could not find address for server id ${ID}`)
      }
      await replica.transfer(ID === '' ? null : ID)
      log.info('Transferred leadership', ID === '' ? {} : { to: ID })
      return { Success: true }
    },
  }
}

export function autopilotConfiguration(store: Pick<Store, 'read'>, authorizer: Authorizer) {
  requirePermission(authorizer, 'operator', 'read', '')
  const found = store.read((txn) => txn.get('autopilot', 'config'))
  if (found === undefined) throw new ConsulError('refused', 'autopilot config not initialized yet')
  return found
}
