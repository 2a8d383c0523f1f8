/**
 * Asks the servers about themselves on their RPC port, with the certificate of this machine's server. That works with
 * Consul and Proconsul alike, and needs no ACL token.
 */
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { withGrpcMethods } from '../../agent/network/rpc/grpc-calls.ts'
import { makePool, type Pool } from '../../agent/network/rpc/pool.ts'
import { requestSnapshot } from '../../agent/network/rpc/snapshot-stream.ts'
import { peersHost } from '../../agent/network/tls/dial.ts'
import { openTls } from '../../agent/network/tls/tls.ts'
import { joinHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import { isCurrent, type OtherServer, turnObstacle } from '../../core/servers/restart-turn.ts'
import type { Host } from '../../host/host.ts'
import { noArchive } from '../../model/cluster/snapshot.ts'
import type { ServerStats } from '../../model/cluster/status.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Args, Method, Reply } from '../../model/rpc.ts'

const READ_TIMEOUT_MS: Millis = 2_000
const WRITE_TIMEOUT_MS: Millis = 15_000

const CATCHING_UP = 'it is catching up with the leader'
const NOT_VOTING = 'it is not a voter yet'

export class Servers {
  /** The RPC address of this machine's server. */
  readonly self: string
  readonly #dialer: Host
  readonly #pool: Pool
  readonly #credentials: { Datacenter: string; Token: string }

  static async open(host: Host, config: RuntimeConfig, token: string | undefined): Promise<Servers> {
    const { datacenter, bindAddr } = config
    const dialer = peersHost({ host, tls: await openTls(config), datacenter, bindAddr })
    return new Servers(dialer, config, token)
  }

  private constructor(dialer: Host, { advertiseAddr, ports, datacenter }: RuntimeConfig, token: string | undefined) {
    this.self = joinHostPort(advertiseAddr, ports.server)
    this.#dialer = dialer
    this.#pool = withGrpcMethods(makePool(dialer), dialer)
    this.#credentials = { Datacenter: datacenter, Token: token ?? '' }
  }

  close(): void {
    this.#pool.stop()
  }

  #call<M extends Method>(address: string, method: M, args: Args<M>, timeoutMs = READ_TIMEOUT_MS): Promise<Reply<M>> {
    return this.#pool.call(address, method, args, { timeoutMs, signal: AbortSignal.timeout(WRITE_TIMEOUT_MS) })
  }

  /** The servers of the Raft configuration, as the server at that address knows it. */
  addresses(at = this.self): Promise<string[]> {
    return this.#call(at, 'Status.Peers', {})
  }

  stats(address = this.self): Promise<ServerStats> {
    return this.#call(address, 'Status.RaftStats', {})
  }

  /** That server's own state, which needs no leader. With ACLs, it takes a management token. */
  async snapshot(address: string): Promise<AsyncIterable<Uint8Array>> {
    const request = { ...this.#credentials, AllowStale: true, Op: 'save' } as const
    return (await requestSnapshot(this.#dialer, address, request, noArchive())).archive
  }

  async leads(): Promise<boolean> {
    return (await this.#call(this.self, 'Status.Leader', {})) === this.self
  }

  /** Only Proconsul says in its stats that it does not vote. For Consul's servers, that takes `operator:read`. */
  async #nonVoters(): Promise<string[]> {
    const args = { ...this.#credentials, AllowStale: true }
    const reply = await this.#call(this.self, 'Operator.RaftGetConfiguration', args).catch(() => undefined)
    return (reply?.Servers ?? []).filter(({ Voter }) => !Voter).map(({ Address }) => Address)
  }

  async others(addresses: readonly string[]): Promise<OtherServer[]> {
    const nonVoters = this.#nonVoters()
    const inspect = async (name: string): Promise<OtherServer> => {
      const stats = await this.stats(name).catch(() => 'error' as const)
      const isVoter = !(await nonVoters).includes(name) && (stats === 'error' || !stats.NonVoter)
      return { name, stats, isVoter, isAlive: stats !== 'error' }
    }
    return Promise.all(addresses.filter((address) => address !== this.self).map(inspect))
  }

  /** @returns why the cluster cannot spare this server now */
  async obstacle(addresses: readonly string[]): Promise<string | undefined> {
    const { LastIndex: lastIndex, NonVoter } = await this.stats()
    return turnObstacle({ isVoter: !NonVoter, lastIndex }, await this.others(addresses))
  }

  /** @returns why this server is not yet one that the cluster can count on */
  async problem(): Promise<string | undefined> {
    const stats = await this.stats()
    if (stats.DiskError) return `it cannot write its log: ${stats.DiskError}`
    if (stats.Condition?.KnownLeader === false) return 'it knows no leader'
    if (!isCurrent(stats)) return CATCHING_UP
    if (stats.Condition === undefined) return this.#problemOfConsul(stats)
    return stats.NonVoter ? NOT_VOTING : undefined
  }

  /** Consul knows neither how far it trails, nor, before it has the log, that it does not vote. The leader does. */
  async #problemOfConsul(stats: ServerStats): Promise<string | undefined> {
    const leader = await this.#call(this.self, 'Status.Leader', {})
    if (leader === '') return 'it knows no leader'
    if (!isCurrent(stats, (await this.stats(leader)).LastIndex)) return CATCHING_UP
    if (leader === this.self) return undefined
    const { Servers: peers } = await this.#call(leader, 'Operator.RaftGetConfiguration', this.#credentials)
    return peers?.some(({ Address, Voter }) => Address === this.self && Voter) ? undefined : NOT_VOTING
  }

  /** Whether so many servers are down that there can be no leader. */
  async lackQuorum(): Promise<boolean> {
    const addresses = await this.addresses()
    const running = (await this.others(addresses)).filter(({ isAlive }) => isAlive).length + 1
    return running <= addresses.length / 2
  }

  async transferLeadership(): Promise<void> {
    await this.#call(this.self, 'Operator.TransferLeader', { ...this.#credentials, ID: '' }, WRITE_TIMEOUT_MS)
  }

  /** Rejects if `removeSelf` would, for lack of a leader or of permission. @param at any server */
  async checkRemoval(at: string): Promise<void> {
    const leader = await this.#call(at, 'Status.Leader', {})
    if (leader === '' || (await this.#call(leader, 'Status.Leader', {})) !== leader)
      throw new Error('No cluster leader')
    const Requests = [{ Resource: 'operator', Segment: '', Access: 'write' }]
    try {
      const [decision] = await this.#call(leader, 'ACL.Authorize', { ...this.#credentials, Requests })
      if (!decision?.Allow) throw new Error('the token lacks operator:write')
    } catch (error) {
      if (!(error instanceof ConsulError && error.code === 'acl-disabled')) throw error
    }
  }

  /** Removes this server from the Raft configuration. */
  async removeSelf(at: string): Promise<void> {
    const args = { ...this.#credentials, Address: this.self, ID: '' }
    await this.#call(at, 'Operator.RaftRemovePeerByAddress', args, WRITE_TIMEOUT_MS)
  }
}
