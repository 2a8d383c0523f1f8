/**
 * The hosts of one scenario, and the faults of their links. Agents talk to each other over a bridge, on which nftables
 * drops packets without telling the sender. Applications reach an agent over a second link, which no fault touches.
 * Nothing is removed here: it all ends with the scenario's own network and mount namespaces.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { Launched } from '../../test/support/launch.ts'
import { makeNamespaces, type Namespaces } from '../../test/support/namespaces.ts'

export const RPC_PORT = 8300

export interface Host {
  /** On the bridge. */
  address: string
  /** On the second link. */
  apiAddress: string
}

export interface Connection {
  peer: string
  localPort: number
  peerPort: number
  bytesReceived: number
}

/** Prefix of a command that must not outlive the scenario, however that ends. */
export const TIED = ['setpriv', '--pdeathsig', 'KILL'] as const

function run([program, ...args]: string[], input?: string): string {
  return execFileSync(program!, args, { input, encoding: 'utf8', stdio: 'pipe' })
}

export class Network {
  readonly hosts: Host[]
  readonly #namespaces: Namespaces

  constructor(count: number) {
    // Keeps the namespaces' names out of the machine's /run/netns.
    run(['mount', '--mkdir', '-t', 'tmpfs', 'tmpfs', '/run/netns'])
    run(['ip', 'link', 'set', 'lo', 'up'])
    this.#namespaces = makeNamespaces(0)
    this.hosts = Array.from({ length: count }, (_, n) => ({
      address: this.#namespaces.add(),
      apiAddress: `10.0.${n}.2`,
    }))
    const macOf = (n: number) => `02:00:00:00:00:0${n + 1}`
    for (const [n, host] of this.hosts.entries()) {
      const outside = [
        `link add app${n} up type veth peer name eth1 netns ${this.#namespaces.nameOf(host.address)}`,
        `addr add 10.0.${n}.1/24 dev app${n}`,
      ]
      const inside = [
        `addr add ${host.apiAddress}/24 dev eth1`,
        'link set eth1 up',
        `link set eth0 address ${macOf(n)}`,
        // Otherwise a failed ARP lookup would report a dead host as unreachable.
        ...this.hosts.map(({ address }, m) => `neigh replace ${address} lladdr ${macOf(m)} dev eth0 nud permanent`),
      ]
      run(['ip', '-batch', '-'], outside.join('\n'))
      run(this.within(host, 'ip', '-batch', '-'), inside.join('\n'))
    }
    const table = `table bridge bench {
      counter dials {}
      chain count { type filter hook prerouting priority 0; tcp dport ${RPC_PORT} tcp flags == syn counter name dials; }
      chain faults { type filter hook forward priority 0; }
    }`
    run(['nft', '-f', '-'], table)
  }

  within(host: Host, program: string, ...words: string[]): [string, ...string[]] {
    const { command, args } = this.#namespaces.within(host.address, program, words)
    return [command, ...args]
  }

  /** Drops the packets that match any of these nftables expressions. */
  drop(...matches: string[]): void {
    run(['nft', '-f', '-'], matches.map((match) => `add rule bridge bench faults ${match} drop\n`).join(''))
  }

  /** Cuts both directions between two groups. */
  cut(some: Host[], others: Host[]): void {
    const [a, b] = [some, others].map((hosts) => `{ ${hosts.map(({ address }) => address)} }`)
    this.drop(`ip saddr ${a} ip daddr ${b}`, `ip saddr ${b} ip daddr ${a}`)
  }

  /** Cuts a group off from all other hosts. */
  isolate(...hosts: Host[]): void {
    const others = this.hosts.filter((host) => !hosts.some(({ address }) => address === host.address))
    this.cut(hosts, others)
  }

  /** Drops all further packets of the TCP connections that `host` has with `peers` now. New connections work. */
  silence(host: Host, peers: Host[]): void {
    const silenced = this.connections(host).filter(({ peer }) => peers.some(({ address }) => address === peer))
    if (silenced.length === 0) throw new Error(`${host.address} has no connection to silence`)
    this.drop(
      ...silenced.flatMap(({ peer, localPort, peerPort }) => [
        `ip saddr ${host.address} ip daddr ${peer} tcp sport ${localPort} tcp dport ${peerPort}`,
        `ip saddr ${peer} ip daddr ${host.address} tcp sport ${peerPort} tcp dport ${localPort}`,
      ]),
    )
  }

  /** The host's established connections from or to an RPC port. */
  connections(host: Host): Connection[] {
    const filter = `( sport = :${RPC_PORT} or dport = :${RPC_PORT} )`
    const text = run(this.within(host, 'ss', '-HOtni', 'state', 'established', filter))
    return [...text.matchAll(/:(\d+) +\[?(?:::ffff:)?([\d.]+)\]?:(\d+)(.*)/g)].map(([, local, peer, port, rest]) => ({
      peer: peer!,
      localPort: Number(local),
      peerPort: Number(port),
      bytesReceived: Number(/bytes_received:(\d+)/.exec(rest!)?.[1] ?? 0),
    }))
  }

  /** The number of SYN packets to RPC ports so far. */
  dials(): number {
    return Number(/packets (\d+)/.exec(run(['nft', 'list', 'counter', 'bridge', 'bench', 'dials']))![1])
  }

  /** Makes all servers but one reset and refuse the client's RPC connections. @returns a function that ends this */
  steer(client: Host, server: Host): () => void {
    const rule = `ip daddr != ${server.address} tcp dport ${RPC_PORT} reject with tcp reset`
    const nft = (input: string) => void run(this.within(client, 'nft', '-f', '-'), input)
    nft(`table ip steer { chain out { type filter hook output priority 0; ${rule}; }; }`)
    return () => nft('delete table ip steer')
  }

  /** Delays every packet between two hosts. It uses VDE, since not every kernel has netem. */
  async delay(oneWayMs: number, folder: string): Promise<void> {
    const moves: string[] = []
    for (const [n, { address }] of this.hosts.entries()) {
      const [near, far, bridge, socket] = [`near${n}`, `far${n}`, `delay${n}`, join(folder, `vde${n}`)]
      const links = [
        `link add ${bridge} up type bridge`,
        ...[near, far].map((tap) => `tuntap add ${tap} mode tap`),
        `link set ${near} master ${bridge} up`,
        `link set ${far} master ${this.#namespaces.bridge} up`,
      ]
      run(['ip', '-batch', '-'], links.join('\n'))
      await attach(near, 'vde_switch', '--hub', '--tap', near, '--sock', socket)
      // A packet crosses the links of two hosts.
      await attach(far, 'wirefilter', '-v', `${socket}:tap://${far}`, '-d', `${oneWayMs / 2}`)
      moves.push(`link set ${this.#namespaces.vethOf(address)} master ${bridge}`)
    }
    run(['ip', '-batch', '-'], moves.join('\n'))
  }
}

/** Starts a VDE program, and waits until it has opened the tap device. It would exit at the end of its stdin. */
function attach(tap: string, ...command: string[]): Promise<void> {
  const program = new Launched(TIED[0], [...TIED.slice(1), 'bash', '-c', 'exec "$@" <&3', 'bash', ...command], {
    channel: 'pipe',
  })
  return program.until(`a carrier on ${tap}`, async () => run(['ip', 'link', 'show', tap]).includes('state UP'))
}
