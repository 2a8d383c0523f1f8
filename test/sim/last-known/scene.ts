/** A simulated datacenter with further client agents, and DNS lookups that show the whole response. */
import assert from 'node:assert/strict'
import dnsPacket, { type RecordType } from 'dns-packet'
import { Datacenter, ROOT } from '../agents/datacenter.ts'
import type { Machine } from '../agents/machine.ts'
import { keyOf } from '../agents/network.ts'

const RCODES = ['NOERROR', 'FORMERR', 'SERVFAIL', 'NXDOMAIN']
const EXTENDED_ERROR = 15
const TRUNCATED = 0x200

export interface Lookup {
  type?: RecordType
  /** The EDNS size; 0 for no EDNS. */
  size?: number
}

export interface Response {
  /** The sorted data of the answers, or else the response code; then "stale" if it has that extended error. */
  text: string
  /** In the order of the response. */
  data: string[]
  ttls: number[]
  additional: string[]
  bytes: number
  isTruncated: boolean
  tookMs: number
}

export class Scene extends Datacenter {
  /** Warnings and information from the last known answers, each after its agent's name. */
  readonly logged: string[] = []

  constructor(servers: number, shared = {}) {
    super(servers, { shared, ofServers: { autopilot: { cleanup_dead_servers: false } } })
    this.onLog = ({ name }, record) => {
      if (record.name.endsWith('last_known')) this.logged.push(`${name}: ${record.message}`)
    }
  }

  /** A client agent whose DNS uses that token. */
  withToken(name: string, dns: string, acl: object = {}, own: object = {}): Machine {
    const tokens = { agent: ROOT, dns }
    return this.add(name, { acl: { enabled: true, default_policy: 'deny', tokens, ...acl }, ...own })
  }

  dig(at: Machine, name: string, { type = 'A', size = 1232 }: Lookup = {}): Promise<Response> {
    const local = { host: at.ip, port: this.network.freePort() }
    const additionals = size === 0 ? [] : [{ type: 'OPT', name: '.', udpPayloadSize: size } as dnsPacket.Answer]
    const fullName = name.endsWith('.arpa') ? name : `${name}.consul`
    const query = dnsPacket.encode({ type: 'query', id: 1, questions: [{ type, name: fullName }], additionals })
    const sentAt = this.world.now
    return new Promise((done) => {
      this.network.udpPorts.set(keyOf(local), (bytes) => {
        this.network.udpPorts.delete(keyOf(local))
        done({ ...responseOf(bytes), tookMs: this.world.now - sentAt })
      })
      this.network.sendPacket(local, { ...local, port: 8600 }, query)
    })
  }

  async text(at: Machine, name: string, lookup?: Lookup): Promise<string> {
    return (await this.dig(at, name, lookup)).text
  }

  /** Waits until a lookup gives that text. */
  gets(at: Machine, name: string, text: string): Promise<void> {
    return this.until(`${name} is "${text}" at ${at.name}`, async () => (await this.text(at, name)) === text)
  }

  async put(path: string, content: object | string = '', at = this.servers[0]!): Promise<void> {
    assert.match(await this.send(`PUT /v1/${path}`, content, { at }), /^200/)
  }

  /** Registers an instance with an agent. Its check has the ID `service:NAME`. */
  run(at: Machine, Name: string, more: object = {}): Promise<void> {
    return this.put(
      'agent/service/register',
      { Name, Port: 80, Check: { TTL: '100h', Status: 'passing' }, ...more },
      at,
    )
  }

  /** Registers an instance on a node without an agent. */
  external(Service: string, Address: string, Node = `external-${Address}`): Promise<void> {
    return this.put('catalog/register', { Node, Address, Service: { Service, Port: 80 } })
  }

  async restartServers(): Promise<void> {
    await Promise.all(this.servers.map((server) => server.start()))
  }
}

function responseOf(bytes: Uint8Array): Omit<Response, 'tookMs'> {
  const { flags = 0, answers = [], additionals = [] } = dnsPacket.decode(Buffer.from(bytes))
  type Record = { type: string; ttl: number; data: string | { target: string }; options?: Option[] }
  type Option = { code: number; data: Buffer }
  const [records, others] = [answers as Record[], additionals as Record[]]
  const options = others.flatMap((record) => record.options ?? [])
  const isStale = options.some(({ code, data }) => code === EXTENDED_ERROR && data.readUInt16BE() === 3)
  const data = records.map(({ data }) => (typeof data === 'string' ? data : data.target))
  const addresses = others.filter(({ type }) => type === 'A')
  return {
    text: [data.toSorted().join(' ') || RCODES[flags & 15], ...(isStale ? ['stale'] : [])].join(' '),
    data,
    ttls: [...new Set([...records, ...addresses].map(({ ttl }) => ttl))],
    additional: addresses.map(({ data }) => String(data)).sort(),
    bytes: bytes.length,
    isTruncated: (flags & TRUNCATED) !== 0,
  }
}

export const ips = (...machines: Machine[]): string =>
  machines
    .map(({ ip }) => ip)
    .sort()
    .join(' ')
