/** SOCKS5 client. The proxy resolves host names. Sources: RFC 1928, RFC 1929. */
import { isIPv4, isIPv6, type Socket } from 'node:net'
import { DEFAULT_PORTS } from './proxies.ts'
import { type HttpUrl, hostAndPort, unescaped } from './url.ts'

const VERSION = 5
const AUTH_NONE = 0
const AUTH_PASSWORD = 2
const CONNECT = 1
/** Reply messages, indexed by reply code. */
const REPLY_MESSAGES = [
  ...['succeeded', 'general SOCKS server failure', 'connection not allowed by ruleset', 'network unreachable'],
  ...['host unreachable', 'connection refused', 'TTL expired', 'command not supported', 'address type not supported'],
]

/** @throws the proxy's error, the system error, or the signal's reason */
export async function socksConnect(socket: Socket, to: HttpUrl, proxy: HttpUrl, signal: AbortSignal): Promise<void> {
  const read = reader(socket, signal)
  const { user } = proxy
  socket.write(Uint8Array.from(user === undefined ? [VERSION, 1, AUTH_NONE] : [VERSION, 2, AUTH_NONE, AUTH_PASSWORD]))
  const [version, method] = await read(2)
  if (version !== VERSION) throw new Error(`unexpected protocol version ${version}`)
  if (method === AUTH_PASSWORD && user !== undefined) {
    socket.write(
      Buffer.concat([
        Uint8Array.of(1),
        lengthPrefixed(unescaped(user.name)),
        lengthPrefixed(unescaped(user.password ?? '')),
      ]),
    )
    const [, status] = await read(2)
    if (status !== 0) throw new Error('username/password authentication failed')
  } else if (method !== AUTH_NONE) throw new Error('no acceptable authentication methods')
  const { name, port } = hostAndPort(to)
  const number = port === '' ? DEFAULT_PORTS[to.scheme]! : Number(port)
  const portBytes = Uint8Array.of(number >> 8, number & 0xff)
  socket.write(Buffer.concat([Uint8Array.of(VERSION, CONNECT, 0), addressBytes(name), portBytes]))
  const [, status = 0, , kind, length = 0] = await read(5)
  if (status !== 0) throw new Error(`unknown error ${REPLY_MESSAGES[status] ?? status}`)
  // Skip the bound address, whose first byte is already read, and the port.
  await read((kind === 1 ? 4 : kind === 4 ? 16 : length + 1) - 1 + 2)
}

function lengthPrefixed(text: string): Uint8Array {
  const bytes = Buffer.from(text).subarray(0, 255)
  return Buffer.concat([Uint8Array.of(bytes.length), bytes])
}

function addressBytes(name: string): Uint8Array {
  if (isIPv4(name)) return Uint8Array.from([1, ...name.split('.').map(Number)])
  if (!isIPv6(name)) return Buffer.concat([Uint8Array.of(3), lengthPrefixed(name)])
  return Uint8Array.from([4, ...groupsOf(name).flatMap((group) => [group >> 8, group & 0xff])])
}

function groupsOf(address: string): number[] {
  const plain = address.replace(/%.*/s, '').replace(/\b(\d+)\.(\d+)\.(\d+)\.(\d+)$/, (_, ...quad: string[]) => {
    const [a = 0, b = 0, c = 0, d = 0] = quad.slice(0, 4).map(Number)
    return `${((a << 8) | b).toString(16)}:${((c << 8) | d).toString(16)}`
  })
  const [front = [], back] = plain
    .split('::')
    .map((half) => (half === '' ? [] : half.split(':').map((group) => Number.parseInt(group, 16))))
  if (back === undefined) return front
  return [...front, ...Array.from({ length: 8 - front.length - back.length }, () => 0), ...back]
}

/** Returns a function that reads exactly `count` bytes. Later bytes stay in the socket for its next user. */
function reader(socket: Socket, signal: AbortSignal): (count: number) => Promise<Buffer> {
  return (count) =>
    new Promise((resolve, reject) => {
      const end = (settle: () => void) => {
        socket.off('readable', take).off('error', fail).off('end', closed).off('close', closed)
        signal.removeEventListener('abort', stop)
        settle()
      }
      const fail = (error: unknown) => end(() => reject(error))
      const stop = () => fail(signal.reason)
      const closed = () => fail(new Error('unexpected EOF'))
      const take = () => {
        const bytes = socket.read(count) as Buffer | null
        if (bytes === null) return
        if (bytes.length < count) return closed()
        end(() => resolve(bytes))
      }
      socket.on('readable', take).on('error', fail).on('end', closed).on('close', closed)
      signal.addEventListener('abort', stop, { once: true })
      take()
    })
}
