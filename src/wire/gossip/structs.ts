/**
 * Msgpack codecs of memberlist's structs (docs/internals/memberlist.md) and of IP addresses, which are 4 or 16 bytes.
 * An IPv4-mapped address decodes as IPv4.
 */
import { formatIp, mappedIpv4, parseIp } from '../../base/net/ip.ts'
import type {
  Ack,
  Alive,
  Dead,
  IndirectPing,
  Nack,
  NodeState,
  Ping,
  PushPull,
  StreamError,
  Suspect,
} from '../../core/gossip/messages.ts'
import { bool, bytes, type Codec, int, sparse, struct, text } from '../schema.ts'

/** Maximum length of a node name. Memberlist has no limit, but Consul's names are one or two DNS labels. */
const NAME_BYTES_MAX = 512

export class GossipError extends Error {
  override name = 'GossipError'
}

/** Formats an address; "" if empty. */
function addressFromBytes(raw: Uint8Array | null): string {
  if (raw === null || raw.length === 0) return ''
  if (raw.length === 4) return dotted(raw)
  if (raw.length !== 16) throw new GossipError(`invalid IP address length: ${raw.length} bytes`)
  const v4 = mappedIpv4(raw)
  return formatIp(v4 === -1 ? raw : v4)
}

/** Size of a direct-mapped cache of formatted IPv4 addresses, which recur constantly. */
const DOTTED_SLOTS = 1024
const dottedOf = new Uint32Array(DOTTED_SLOTS)
const dottedTexts = new Array<string>(DOTTED_SLOTS).fill('0.0.0.0')

function dotted(raw: Uint8Array): string {
  const ip = ((raw[0]! << 24) | (raw[1]! << 16) | (raw[2]! << 8) | raw[3]!) >>> 0
  const slot = (ip ^ (ip >>> 12)) & (DOTTED_SLOTS - 1)
  if (dottedOf[slot] !== ip) {
    dottedOf[slot] = ip
    dottedTexts[slot] = `${raw[0]}.${raw[1]}.${raw[2]}.${raw[3]}`
  }
  return dottedTexts[slot]!
}

function bytesFromAddress(address: string): Uint8Array | null {
  if (address === '') return null
  const ip = parseIp(address)
  if (ip === undefined) throw new GossipError(`not an IP address: ${address}`)
  if (typeof ip !== 'number') return ip
  return Uint8Array.of(ip >>> 24, (ip >>> 16) & 0xff, (ip >>> 8) & 0xff, ip & 0xff)
}

export const address: Codec<string> = {
  write: (w, value) => w.bytes(bytesFromAddress(value ?? '')),
  read: (r) => addressFromBytes(r.bytes()),
  zero: () => '',
  fields: 0,
  shape: { kind: 'bytes' },
}

function within(codec: Codec<number>, max: number): Codec<number> {
  return {
    ...codec,
    read(r) {
      const value = codec.read(r)
      if (!(value >= 0 && value <= max)) throw new GossipError(`${value} is out of range`)
      return value
    },
  }
}

export const u8 = within(int, 0xff)
export const u16 = within(int, 0xffff)
export const u32 = within(int, 0xffff_ffff)
/** A non-negative integer below 2^53, for Lamport times and lengths. Real values are far below that limit. */
export const count = within(int, Number.MAX_SAFE_INTEGER)

export const name: Codec<string> = {
  ...text,
  read(r) {
    const value = r.recurring()
    if (value.length > NAME_BYTES_MAX) throw new GossipError('node name is too long')
    return value
  },
}

/** Interned bytes for tags and versions, which rarely change. Callers must not modify them. */
const recurringBytes: Codec<Uint8Array | null> = { ...bytes, read: (r) => r.recurringBytes() }

type Body<T> = Omit<T, 'type'>

const SOURCE = { SourceAddr: address, SourceNode: name, SourcePort: u16 }
export const ping = struct<Body<Ping>>({ Node: name, SeqNo: u32, ...SOURCE })
export const indirectPing = struct<Body<IndirectPing>>({
  Nack: bool,
  Node: name,
  Port: u16,
  SeqNo: u32,
  Target: address,
  ...SOURCE,
})
export const ack = struct<Body<Ack>>({ ClusterID: sparse(name), Payload: bytes, SeqNo: u32 })
export const nack = struct<Body<Nack>>({ SeqNo: u32 })
export const suspect = struct<Body<Suspect>>({ From: name, Incarnation: u32, Node: name })
export const dead: Codec<Body<Dead>> = suspect
export const alive = struct<Body<Alive>>({
  Addr: address,
  Incarnation: u32,
  Meta: recurringBytes,
  Node: name,
  Port: u16,
  Vsn: recurringBytes,
})
export const compressed = struct<{ Algo: number; Buf: Uint8Array | null }>({ Algo: u8, Buf: bytes })
export const streamError = struct<Body<StreamError>>({ Error: text })
export const pushPullHeader = struct<{ Join: PushPull['Join']; Nodes: number; UserStateLen: number }>({
  Join: bool,
  Nodes: count,
  UserStateLen: count,
})
export const nodeState = struct<NodeState>({
  Addr: address,
  Incarnation: u32,
  Meta: recurringBytes,
  Name: name,
  Port: u16,
  State: u8,
  Vsn: recurringBytes,
})
export const userHeader = struct<{ UserMsgLen: number }>({ UserMsgLen: count })
