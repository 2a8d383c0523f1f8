/**
 * Runs while a server's log is empty: looks for other servers, asks them what they have, and founds a cluster or leaves
 * that to another. It performs the effects of core/leader/founder.ts.
 */

import { pushAll } from '../../base/data/lists.ts'
import { type Disposables, stop } from '../../base/disposables.ts'
import { ignoreError } from '../../base/ignore-error.ts'
import type { Fields, Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import { addressText, type GossipAddress } from '../../core/gossip/nodes.ts'
import type { SerfMember } from '../../core/gossip/serf.ts'
import { contestedServers, type ServerIdentity, serverOf } from '../../core/leader/autopilot.ts'
import {
  type Contact,
  Founder,
  type FounderEffect,
  type FounderInput,
  type FounderNotice,
} from '../../core/leader/founder.ts'
import type { SurveyedServer, WaitReason } from '../../core/leader/founding.ts'
import type { Server } from '../../core/raft/messages.ts'
import { type Driven, drive } from '../../host/drive.ts'
import type { Host } from '../../host/host.ts'
import { CLUSTER_TAG } from '../../model/cluster/identity.ts'
import { refused } from '../../model/errors.ts'
import { isDiscovery } from '../config/blocks/auto-join.ts'
import { distinctAddresses, isOwnAddress, resolveJoin } from '../network/gossip/addresses.ts'
import type { Pools } from '../network/gossip/pools.ts'
import type { Pool } from '../network/rpc/pool.ts'
import { expectedServers, type FoundingSettings, searchAddresses, seedQuorum } from '../raft/founding-settings.ts'
import type { RaftState } from '../raft/open.ts'

/** A name that hangs must leave the search time for the other join addresses. */
const LOOKUP_MS: Millis = 7_000
const CALL_MS: Millis = 2_000
const PING_MS: Millis = 750

const WAITING: Record<WaitReason, ['info' | 'warn' | 'error', string]> = {
  silent: ['warn', 'not starting a cluster until these servers respond or fail, since they may have one'],
  'too-few': ['info', 'not starting a cluster until as many servers as bootstrap_expect have joined'],
  minority: [
    'warn',
    'not starting a cluster until a majority of the known servers have joined, since others may have been prepared too: start them, or start only this server once with -bootstrap',
  ],
  'other-founder': [
    'info',
    'waiting for another server that was prepared from the same snapshot to start the cluster; if it does not, its log says why',
  ],
  'seeds-differ': [
    'error',
    'not starting a cluster, because these servers were prepared from another snapshot than this one: stop those with the wrong snapshot, and empty their data directories',
  ],
}
const NOTICES: Record<FounderNotice, ['info' | 'warn', string]> = {
  searching: ['info', 'looking for an existing cluster at the join addresses before starting a new one'],
  unresolved: ['warn', 'not starting a cluster yet, because the join addresses do not resolve'],
  'still-unresolved': ['warn', 'the join addresses still do not resolve, so each counts as one server'],
  'no-permit': [
    'warn',
    'not starting a cluster: the data directory is empty, but this configuration has been used before or is a copy, so its cluster may still run',
  ],
  'still-no-permit': [
    'warn',
    'not starting a cluster, because this server has joined others, and no leader has added it yet',
  ],
}
const NO_LEADER_REMEDY =
  'in a new datacenter, start the server that joined it first, or if that one is lost for good, start another once with -bootstrap; otherwise check that the other servers run and have a leader'
const NO_PERMIT_REMEDY =
  'to rejoin, start with -retry-join=ADDRESS of a running server; to recover, use consul snapshot restore -data-dir; for a new, empty cluster, start once with -bootstrap'

export interface FoundingDeps extends FoundingSettings {
  host: Pick<Host, 'now' | 'wake' | 'soon' | 'log' | 'lookup'>
  stopAgent(failure: Error): void
  disposables: Disposables
}

interface FoundingServer {
  raft: Pick<RaftState, 'replica' | 'seed'>
  pools: Pick<Pools, 'lan' | 'lanServers' | 'onMember' | 'tryJoin' | 'resolveJoins'>
  pool: Pick<Pool, 'call'>
}

type LiveServer = ServerIdentity & { member: SerfMember }

export function startFounding(agent: FoundingDeps, components: FoundingServer): void {
  agent.disposables.adopt(new Founding(agent, components), stop).start()
}

class Founding {
  readonly #deps: FoundingDeps & FoundingServer
  readonly #log: Log
  readonly #driven: Driven<FounderInput>
  #isStopped = false
  #callError = ''
  /** The addresses behind each join address, at the last count. */
  #counted: GossipAddress[][] = []

  constructor(agent: FoundingDeps, components: FoundingServer) {
    const { host, stopAgent } = agent
    this.#deps = { ...agent, ...components }
    this.#log = host.log.named('server')
    const founder = new Founder(host.now(), {
      expected: expectedServers(agent),
      isPrepared: components.raft.seed.id !== '',
      hasJoinAddresses: searchAddresses(agent).length > 0,
    })
    this.#driven = drive(founder, host, (effect) => void this.#perform(effect).catch(stopAgent))
  }

  start(): void {
    const { pools, raft } = this.#deps
    const seed = raft.seed.id
    if (seed !== '') this.#log.info('the data directory was prepared from a snapshot', { seed })
    pools.onMember('lan', (_, { tags }) => tags.role === 'consul' && this.#driven.send({ kind: 'servers-changed' }))
    this.#driven.sendNow({ kind: 'servers-changed' })
  }

  stop(): void {
    this.#isStopped = true
    this.#driven.stop()
  }

  async #perform(effect: FounderEffect): Promise<void> {
    const { config, raft } = this.#deps
    // A leader may have reached this server in the meantime.
    if (this.#isStopped || raft.replica.status().lastIndex > 0) return this.stop()
    switch (effect.kind) {
      case 'search':
      case 'announce':
        return this.#driven.sendNow({ kind: 'contacted', contact: await this.#contact(effect.kind) })
      case 'count':
        return this.#count()
      case 'survey': {
        const servers = await this.#survey()
        const self = servers.find(({ name }) => name === config.nodeName)
        if (self === undefined) return this.stop()
        const others = servers.filter((each) => each !== self)
        return this.#driven.sendNow({ kind: 'surveyed', self, others, error: this.#callError, excess: this.#excess() })
      }
      case 'notice':
        return this.#notice(effect.notice)
      case 'explain':
        return this.#explain(effect)
      case 'found':
        return this.#found(effect.servers)
      case 'join':
        return this.#join(effect.server)
      case 'refuse':
        throw otherDataError(effect.server, config.dataDir)
    }
  }

  /** Makes one attempt at the join addresses, without those that lead to this server. */
  async #contact(purpose: 'search' | 'announce'): Promise<Contact> {
    const { config, host, pools } = this.#deps
    const hasMetServer = () => this.#liveServers().length > 1
    if (purpose === 'announce' && hasMetServer()) return 'met-server'
    const entries = searchAddresses(this.#deps)
    const plain = entries.filter((entry) => !isDiscovery(entry))
    const found = await Promise.all(plain.map((entry) => resolveJoin(host, entry, config.ports.serfLan, LOOKUP_MS)))
    const others = distinctAddresses(found.flatMap(({ at }) => at)).filter((each) => !isOwnAddress(config, each))
    const targets = others.map((each) => joinHostPort(each.host, each.port))
    if (purpose === 'search') pushAll(targets, entries.filter(isDiscovery))
    if (targets.length > 0 && !this.#isStopped) {
      await (purpose === 'search'
        ? pools.tryJoin(targets)
        : pools.lan.join(targets).catch(ignoreError('the join has logged its failure')))
    }
    if (hasMetServer()) return 'met-server'
    if (found.some(({ at }) => at.length === 0)) return 'unresolved'
    return targets.length === 0 ? 'only-self' : 'no-server'
  }

  /** One DNS name or cloud auto-join can stand for all servers. */
  async #count(): Promise<void> {
    const { config, pools } = this.#deps
    const entries = await pools.resolveJoins(searchAddresses({ config }), config.ports.serfLan)
    this.#counted = entries
    const isComplete = entries.every((addresses) => addresses.length > 0)
    this.#driven.sendNow({ kind: 'counted', quorum: seedQuorum(this.#deps, entries), isComplete })
  }

  /** A rebuilt server lists client agents in order to collect them. */
  #excess(): number {
    if (this.#counted.length === 0) return 0
    const clients = this.#deps.pools.lan.serf.members().filter(({ tags }) => tags.role === 'node')
    const ofClients = new Set(clients.map(({ addr, port }) => joinHostPort(addr, port)))
    const ofServers = this.#counted.flatMap((entry) => {
      const rest = entry.filter((address) => !ofClients.has(addressText(address)))
      return rest.length === 0 && entry.length > 0 ? [] : [rest]
    })
    return Math.max(0, seedQuorum(this.#deps, this.#counted) - seedQuorum(this.#deps, ofServers))
  }

  #liveServers(): LiveServer[] {
    return this.#deps.pools.lanServers().flatMap((member) => {
      const server = serverOf(member, this.#deps.config.datacenter)
      return server?.alive ? { ...server, member } : []
    })
  }

  /** Leaves out a lost server whose successor responds at its address or with its ID. */
  async #survey(): Promise<SurveyedServer[]> {
    const live = this.#liveServers()
    const contested = contestedServers(live)
    this.#callError = ''
    const all = await Promise.all(live.map((server) => this.#query(server, contested.includes(server))))
    const responding = all.filter(({ log }) => log !== 'unknown')
    const isReplaced = (server: SurveyedServer) =>
      server.log === 'unknown' && responding.some(({ id, address }) => id === server.id || address === server.address)
    return all.filter((server) => !isReplaced(server))
  }

  async #query({ member, ...server }: LiveServer, isContested: boolean): Promise<SurveyedServer> {
    const { config, raft, pools, pool } = this.#deps
    const { name, addr, port, tags } = member
    const silent: SurveyedServer = { ...server, log: 'unknown', seed: '', hasClusterTag: Boolean(tags[CLUSTER_TAG]) }
    if (name === config.nodeName) return { ...silent, log: 'empty', seed: raft.seed.id }
    // Unlike an RPC, a ping is answered only under the right name.
    if (isContested && !(await pools.lan.ping({ name, host: addr, port }, PING_MS))) return silent
    try {
      const { LastIndex, Seed } = await pool.call(server.address, 'Status.RaftStats', {}, { timeoutMs: CALL_MS })
      return { ...silent, log: LastIndex > 0 ? 'begun' : 'empty', seed: Seed ?? '' }
    } catch (error) {
      this.#callError = messageOf(error)
      return silent
    }
  }

  async #found(servers: Server[]): Promise<void> {
    const { seed, replica } = this.#deps.raft
    const peers = servers.map(({ address }) => address).join(',')
    if (seed.id === '') {
      this.#log.info('Found expected number of peers, attempting bootstrap', { peers })
      return replica.start({ servers })
    }
    this.#log.info('starting a new cluster with the prepared state', { peers })
    await seed.found(servers)
  }

  #join({ name, log }: SurveyedServer): void {
    const reason = log === 'begun' ? 'Existing Raft peers' : 'A prepared snapshot'
    this.#log.info(`${reason} reported by server, disabling bootstrap mode`, { server: name })
    this.#deps.raft.seed.join()
  }

  #explain({ obstacle, quorum, error }: FounderEffect & { kind: 'explain' }): void {
    if (obstacle.kind === 'conflict') {
      const member = this.#deps.pools.lanServers().find(({ name }) => name === obstacle.member)
      return this.#log.error(obstacle.error, { member: describeMember(member) })
    }
    const [usualLevel, message] = WAITING[obstacle.reason]
    // A recovery that waits is an outage, and the diagnostics keep only warnings and errors.
    const level = usualLevel === 'info' && this.#deps.raft.seed.id !== '' ? 'warn' : usualLevel
    const servers = obstacle.servers.map(({ name }) => name).join(',')
    const needed = obstacle.reason === 'minority' && { needed: String(quorum) }
    this.#log[level](message, { servers, ...needed, ...(error && { error }), ...this.#seedFields(obstacle.reason) })
  }

  /** By these, `consul doctor` tells what a prepared server waits for. */
  #seedFields(reason: string): Fields {
    const seed = this.#deps.raft.seed.id
    return seed === '' ? {} : { seed, reason }
  }

  #notice(notice: FounderNotice): void {
    const { enrollment } = this.#deps
    const log = (which: FounderNotice, fields?: Fields) => this.#log[NOTICES[which][0]](NOTICES[which][1], fields)
    if (notice !== 'no-permit' && notice !== 'still-no-permit') log(notice, this.#seedFields(notice))
    else if (enrollment === undefined) this.stop()
    else if (enrollment.isOnlyServer()) log('no-permit', { remedy: NO_PERMIT_REMEDY })
    // A leader usually adds a new server before the first reminder.
    else if (notice === 'still-no-permit')
      log(notice, { servers: enrollment.otherServers().join(','), remedy: NO_LEADER_REMEDY })
  }
}

function otherDataError({ name }: SurveyedServer, dataDir: string): Error {
  return refused(
    `this server was prepared from a snapshot, but the server ${name} already has a cluster with other data. To recover from the snapshot, stop that cluster's servers and move their data directories away. To join that cluster instead, empty ${dataDir}`,
  )
}

/** Formats a member as Go prints it. */
function describeMember(member: SerfMember | undefined): string {
  if (member === undefined) return ''
  const { name, addr, port, tags, status, vsn } = member
  const pairs = Object.keys(tags)
    .sort()
    .map((tag) => `${tag}:${tags[tag]}`)
  return `{${name} ${addr} ${port} map[${pairs.join(' ')}] ${status} ${vsn.join(' ')}}`
}
