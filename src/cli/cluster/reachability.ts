/**
 * Whether the agent of a joining machine will reach the servers. The command contacts a server at any address that
 * leads there, such as a published port, whereas the agent uses the addresses that the servers advertise.
 */
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { callServer } from '../../agent/enrollment/servers.ts'
import { ConnectionLost } from '../../agent/network/rpc/pool.ts'
import { systemErrorMessage } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { splitHostPort } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Host } from '../../host/host.ts'
import { dialFrom } from '../../host/net/source-address.ts'
import { isWildcard } from '../../host/net/wildcard.ts'
import type { Grant, ServerAddresses } from '../../model/cluster/enrollment.ts'
import { UnusableServer, type VerifiedCluster } from './contact.ts'
import { isOwnAddress, SKIP_CHECK } from './own-address.ts'

/** Leaves time to send a lost SYN twice more. */
const DIAL_MS: Millis = 4_000

type Config = Pick<RuntimeConfig, 'bindAddr' | 'advertiseAddr' | 'datacenter' | 'server' | 'connect'>

export class Reachability {
  readonly #host: Host
  readonly #config: Config
  readonly #cluster: VerifiedCluster
  /** Through a server of another datacenter, only a server joins whose datacenter does not run yet. */
  readonly #pool: 'LAN' | 'WAN' | undefined

  constructor(host: Host, config: Config, cluster: VerifiedCluster) {
    this.#host = host
    this.#config = config
    this.#cluster = cluster
    const usesWan = config.server && config.connect.gatewayFederation === undefined
    this.#pool = cluster.Datacenter === config.datacenter ? 'LAN' : usesWan ? 'WAN' : undefined
  }

  /**
   * Tests the server that has just responded, before the join token is used.
   * @returns warnings
   * @throws UnusableServer
   */
  async checkResponder(): Promise<string[]> {
    const { address, calls } = this.#cluster
    const advertised = this.#pool && this.#cluster[this.#pool]
    if (!advertised) return []
    const failure = await this.#failureOf({ ...advertised, Node: `the server at ${address}` })
    if (failure !== undefined) throw this.#refusal([failure])
    // Every host may use the same addresses for its containers, so something else may listen there.
    const asAgent = { ...calls, bindAddr: this.#config.bindAddr }
    const { From } = await callServer(asAgent, advertised.RPC, 'Enrollment.Describe', {}).catch((error: unknown) => {
      if (!(error instanceof ConnectionLost)) throw error
      const reason = messageOf(error).replace(/^rpcinsecure: /, '')
      throw this.#refusal([
        `the server at ${address} advertises ${advertised.RPC}, but does not respond there (${reason})`,
      ])
    })
    return From ? this.#natWarnings(From) : []
  }

  /**
   * Some servers may be down, so one that can be reached suffices.
   * @returns a warning for each other one
   * @throws UnusableServer
   */
  async checkGrant({ Servers, WANServers }: Grant, node: string): Promise<string[]> {
    if (this.#pool === undefined) return []
    const servers =
      this.#pool === 'LAN'
        ? Servers.filter(({ Node }) => Node !== node)
        : WANServers.filter(({ Datacenter }) => Datacenter === this.#cluster.Datacenter)
    const failures = (await Promise.all(servers.map((server) => this.#failureOf(server)))).flatMap((each) => each ?? [])
    if (failures.length > 0 && failures.length === servers.length) throw this.#refusal(failures)
    return failures.map((failure) => `${failure}. If that server runs, ${this.#remedy()}`)
  }

  async #failureOf({ Node, RPC, Gossip }: ServerAddresses): Promise<string | undefined> {
    const dial = dialFrom(this.#host, this.#config.bindAddr)
    const ports = Object.entries({ RPC, gossip: Gossip }).map(([use, address]) =>
      dial(splitHostPort(address), DIAL_MS).then(
        (conn) => conn.destroy() ?? [],
        (error: unknown) => [`${address} for ${use} (${systemErrorMessage(error)})`],
      ),
    )
    const failed = (await Promise.all(ports)).flat()
    return failed.length === 0
      ? undefined
      : `${Node} advertises ${failed.join(' and ')}, which this machine cannot reach`
  }

  #refusal(failures: string[]): UnusableServer {
    return new UnusableServer(
      `${failures.join('; ')}. To let the agent connect, ${this.#remedy()}. Then repeat this command with the same token. If the agent will run in another network, add ${SKIP_CHECK}`,
    )
  }

  #remedy(): string {
    const { bindAddr } = this.#config
    const flag = this.#pool === 'WAN' ? '-advertise-wan' : '-advertise'
    const remedy = `open or publish those ports (for gossip, TCP and UDP), or restart the server with ${flag}=ADDRESS, an address that this machine reaches`
    return isWildcard(bindAddr) ? remedy : `check that -bind=${bindAddr} is in a network that leads there, ${remedy}`
  }

  /** NAT may also apply only to outgoing connections, so this proves nothing. */
  async #natWarnings(seenAs: string): Promise<string[]> {
    const { advertiseAddr } = this.#config
    const isTranslated = !(await isOwnAddress(this.#host, seenAs))
    if (this.#pool !== 'LAN' || !isTranslated || !(await isOwnAddress(this.#host, advertiseAddr))) return []
    return [
      `the server sees this machine as ${seenAs}, but the agent will advertise ${advertiseAddr}. Unless the other agents can reach that, start it with -advertise=ADDRESS, an address that they reach, and open or publish its ports there`,
    ]
  }
}
