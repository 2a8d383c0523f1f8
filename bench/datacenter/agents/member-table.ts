/** The one membership table of all agents of a generator process. Real agents have one each, at quadratic cost. */
import type { NodeState, PacketMessage, PushPull } from '../../../src/core/gossip/messages.ts'
import type { SerfMember } from '../../../src/core/gossip/roster.ts'
import { decodeTags, encodeSerf, encodeTags } from '../../../src/wire/gossip/serf.ts'
import { type Member, STATE } from '../shard-messages.ts'
import { agentIndex, nodeAddress, nodeId, nodeName } from '../workload.ts'

export const CONSUL_VERSION = '1.16.4'
/** The Lamport time of every join. */
export const JOIN_TIME = 1
const VERSIONS = Uint8Array.of(1, 5, 2, 2, 5, 4)
const TAGS = { role: 'node', dc: 'dc1', segment: '', vsn: '2', vsn_min: '2', vsn_max: '3' }

export function simulatedMember(agent: number, port: number): Member {
  const meta = encodeTags({ id: nodeId(agent), build: `${CONSUL_VERSION}:00000000`, ...TAGS })
  const [name, address] = [nodeName(agent), nodeAddress(agent)]
  return { name, address, port, incarnation: 1, state: STATE.alive, meta, versions: VERSIONS }
}

/** The message that announces the member's state. @param From the accuser, unless it is alive */
export function claimOf(member: Member, From: string): PacketMessage {
  const { name: Node, incarnation: Incarnation, address: Addr, port: Port, meta: Meta, versions: Vsn } = member
  if (member.state === STATE.alive) return { type: 'alive', Node, Incarnation, Addr, Port, Meta, Vsn }
  return { type: member.state === STATE.suspect ? 'suspect' : 'dead', Node, Incarnation, From }
}

export function memberOf({ Name, Addr, Port, Incarnation, State, Meta, Vsn }: NodeState): Member {
  return { name: Name, address: Addr, port: Port, incarnation: Incarnation, state: State, meta: Meta, versions: Vsn }
}

export function serfMemberOf({ name, address, port, state, meta, versions }: Member): SerfMember {
  const status = state < STATE.dead ? 'alive' : 'failed'
  return { name, addr: address, port, tags: decodeTags(meta), status, vsn: versions ?? VERSIONS }
}

function nodeStateOf({ name, address, port, incarnation, state, meta, versions }: Member): NodeState {
  return { Name: name, Addr: address, Port: port, Incarnation: incarnation, State: state, Meta: meta, Vsn: versions }
}

export class MemberTable {
  readonly #all = new Map<string, Member>()
  /** The servers and the real client agents. */
  readonly real = new Map<string, Member>()

  get size(): number {
    return this.#all.size
  }

  get(name: string): Member | undefined {
    return this.#all.get(name)
  }

  /** @returns whether it was news: a higher incarnation, or a worse state in the same one */
  merge(member: Member): boolean {
    const known = this.#all.get(member.name)
    if (known !== undefined && (member.incarnation - known.incarnation || member.state - known.state) <= 0) return false
    this.#all.set(member.name, member)
    if (agentIndex(member.name) === undefined) this.real.set(member.name, member)
    return true
  }

  /** @param joining an agent that joins, and so knows only itself */
  pushPull(joining?: Member): PushPull {
    const members = joining === undefined ? [...this.#all.values()] : [joining]
    const simulated = members.filter(({ name }) => !this.real.has(name))
    const userState = encodeSerf({
      type: 'pushPull',
      LTime: JOIN_TIME + 1,
      StatusLTimes: Object.fromEntries(simulated.map(({ name }) => [name, JOIN_TIME])),
      LeftMembers: [],
      EventLTime: 1,
      Events: [],
      QueryLTime: 1,
    })
    return { type: 'pushPull', Join: joining !== undefined, nodes: members.map(nodeStateOf), userState }
  }
}
