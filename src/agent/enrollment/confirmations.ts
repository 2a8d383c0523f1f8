/** Lets an operator say which machine is the genuine owner of a credential, and shut out all other servers after a leak. */
import { fullName, isRemoved, UNCONFIRMED } from '../../core/enrollment/ledger.ts'
import { isAlive, isMajority } from '../../core/enrollment/versions.ts'
import { collectRows } from '../../core/store/engine/slices.ts'
import { type Confirmation, type ConfirmRequest, type NodeRecord, parseCode } from '../../model/cluster/enrollment.ts'
import { NODE_TOKEN_KINDS, nodeTokenAccessor, nodeTokenDescription } from '../../model/cluster/enrollment-rows.ts'
import { isOutdated } from '../../model/cluster/release.ts'
import { refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import { INITIAL_TOKEN_DESCRIPTION } from '../server/leader/acl.ts'
import type { Federation } from './federation.ts'
import { inBatches } from './registry.ts'
import { scanState } from './rows.ts'
import { hashOf } from './secrets.ts'
import type { EnrolledServer } from './server.ts'
import { safeVersionOf } from './standing.ts'

/** Its three steps, and its end. */
const VERSIONS_PER_ROTATION = 4

const withKey = (record: NodeRecord, KeyHash: string): NodeRecord => ({
  ...record,
  KeyHash,
  KeyConfirmations: (record.KeyConfirmations ?? 0) + 1,
})

export async function confirmNodes(
  server: EnrolledServer,
  federation: Pick<Federation, 'exchangeWith'>,
  { Codes, Exclusive }: ConfirmRequest,
  context: CallContext,
): Promise<Confirmation> {
  const { registry, enrollment } = server
  // The other datacenters may have admitted servers since the last exchange.
  await Promise.all(registry.otherDatacenters().map((name) => federation.exchangeWith(name)))
  return registry.change(context, async () => {
    const afterLeak = Exclusive && { SafeVersion: enrollment.own.current.Trust.Version + VERSIONS_PER_ROTATION }
    const confirmed = Codes.map((code) => ({ ...confirmedRecord(server, code), ...afterLeak }))
    const Confirmed = confirmed.map(fullName)
    if (Exclusive) await requireRotatable(server, confirmed)
    const others = Exclusive ? registry.servers().filter((each) => !Confirmed.includes(fullName(each))) : []
    await inBatches([...confirmed, ...others.map((each) => withKey(each, UNCONFIRMED))], (each) =>
      registry.updateNode(each),
    )
    return { Confirmed, Unconfirmed: others.map(fullName), ExposedTokens: Exclusive ? await exposedTokens(server) : [] }
  })
}

function confirmedRecord(server: EnrolledServer, text: string): NodeRecord {
  const code = parseCode(text)
  if (code === undefined) throw refused('a code is malformed: it must be the output of consul cluster code')
  const { datacenter: Datacenter, node, role, keyHash } = code
  const record = server.registry.node(node, Datacenter)
  if (record?.Role !== role || isRemoved(record)) throw refused(`no ${role} ${Datacenter}/${node} has enrolled`)
  return withKey({ ...record, Datacenter, ...safeVersionOf(server, role) }, keyHash)
}

/** Nobody is shut out unless the rotation that follows can keep its key to the confirmed servers, and can finish. */
async function requireRotatable(server: EnrolledServer, confirmed: readonly NodeRecord[]): Promise<void> {
  const { config, pools, enrollment, voters } = server
  const [kind] = enrollment.own.current.Trust.Step.split('-')
  if (kind !== 'idle')
    throw refused(`another rotation is unfinished: run consul cluster rotate -${kind} without -leaked to continue it`)
  const older = pools.lanServers().find((member) => isAlive(member) && isOutdated(member.tags))
  if (older !== undefined) throw refused(`the server ${older.name} cannot be confirmed: upgrade it first`)
  const local = new Map(
    confirmed.flatMap((each) => (each.Datacenter === config.datacenter ? [[each.Node, each.KeyHash]] : [])),
  )
  const { Keys = [] } = await enrollment.own.request()
  if (Keys[0] === undefined || hashOf(Keys[0]) !== local.get(config.nodeName))
    throw refused(
      `the leader ${config.nodeName} creates the new key: pass a new code of it, or transfer the leadership`,
    )
  if (!isMajority(pools.lanServers(), voters(), ({ name }) => local.has(name)))
    throw refused(`pass the codes of a majority of the servers of ${config.datacenter}`)
}

async function exposedTokens({ host, raft, registry }: EnrolledServer): Promise<Confirmation['ExposedTokens']> {
  const initial = await scanState(host, raft.store, (txn) =>
    collectRows(txn.prefix('acl-tokens', ''), ({ Description }) => Description === INITIAL_TOKEN_DESCRIPTION),
  )
  const ofServers = registry.servers().flatMap(({ Datacenter, Node }) =>
    NODE_TOKEN_KINDS.map((kind) => ({
      AccessorID: nodeTokenAccessor(kind, Node),
      Description: `${nodeTokenDescription(kind, Node)} in ${Datacenter}`,
    })),
  )
  return [...initial.map(({ AccessorID, Description }) => ({ AccessorID, Description })), ...ofServers]
}
