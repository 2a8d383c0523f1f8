/** An agent's view of the members that `consul doctor` can compare with what they say themselves. */
import type { Millis } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import type { SerfMember } from '../../../core/gossip/roster.ts'
import type { MemberView } from '../../../model/cluster/diagnostics.ts'
import type { PoolName } from '../../network/gossip/pool.ts'
import type { LinksDeps } from './links.ts'

/** Of each pool. */
const SERVERS_MAX = 64
const DEPARTED_MAX = 32
/** Most members that have left never respond, so nearly every test takes this long. */
const PING_MS: Millis = 500

function viewOf(Pool: PoolName, { name, addr, port, status }: SerfMember): MemberView {
  return { Node: name, Pool, Address: addr, Port: port, Status: status }
}

/** The servers of this datacenter in both pools, and the agent that asks. */
export function memberViews({ config, pools }: LinksDeps, callerName: string): MemberView[] {
  const first = (members: readonly SerfMember[]) =>
    members.toSorted((a, b) => Number(b.status === 'alive') - Number(a.status === 'alive')).slice(0, SERVERS_MAX)
  const caller = pools.lan.serf.member(callerName)
  const lan = [...first(pools.lanServers().filter(({ name }) => name !== callerName)), ...(caller ? [caller] : [])]
  const wan = first(pools.wan?.serf.roster.servers().filter(({ tags }) => tags.dc === config.datacenter) ?? [])
  return [...lan.map((member) => viewOf('lan', member)), ...wan.map((member) => viewOf('wan', member))]
}

/** @returns a function that lists the members that respond although they count as gone. Concurrent calls share it. */
export function departedTester({ config, pools }: LinksDeps): (viewer: Authorizer) => Promise<MemberView[]> {
  let running: Promise<MemberView[][]> | undefined

  async function test(name: PoolName): Promise<MemberView[]> {
    const pool = pools[name]
    if (pool === undefined || (name === 'wan' && config.connect.gatewayFederation)) return []
    const isGone = (member?: SerfMember) => member?.status === 'left' || member?.status === 'failed'
    const departed = pool.serf.members().filter(isGone).slice(-DEPARTED_MAX)
    const acks = await Promise.all(
      departed.map(({ name, addr, port }) => pool.ping({ name, host: addr, port }, PING_MS)),
    )
    return departed
      .filter((member, at) => acks[at] && isGone(pool.serf.member(member.name)))
      .map((member) => ({ ...viewOf(name, member), Responds: true }))
  }

  return async (viewer) => {
    running ??= Promise.all([test('lan'), test('wan')]).finally(() => {
      running = undefined
    })
    return (await running).flat().filter(({ Node }) => viewer.allowed('node', 'read', Node))
  }
}
