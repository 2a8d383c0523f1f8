/**
 * Sends one DNS query and waits for its answer: over UDP from a fresh, unpredictable port, or over TCP with a 16-bit
 * length prefix. Does not interpret the records and does not retry. Sources: RFC 1035 section 4.2, RFC 5452 section 9.
 */
import { createSocket } from 'node:dgram'
import { connect, isIPv6 } from 'node:net'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { isUnrelated } from '../../wire/dns/dns.ts'
import type { Address } from '../host.ts'
import { makeFrameReader } from './frame-reader.ts'

const LENGTH_BYTES = 2

/**
 * @returns the first answer with the query's ID and question; others are ignored, since anyone could send them
 * @throws the system error, ETIMEDOUT, or the signal's reason
 */
export function exchangeMessage(
  network: 'udp' | 'tcp',
  to: Address,
  message: Uint8Array,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    const onAbort = () => onError(signal?.reason)
    signal?.addEventListener('abort', onAbort)
    const end = (settle: () => void) => {
      signal?.removeEventListener('abort', onAbort)
      clearTimeout(timer)
      close()
      settle()
    }
    const timer = setTimeout(() => end(() => reject(timeout(to))), timeoutMs)
    const onAnswer = (answer: Uint8Array) => {
      if (!isUnrelated(message, answer)) end(() => resolve(answer))
    }
    const onError = (error: Error) => end(() => reject(error))
    const close = network === 'udp' ? overUdp(to, message, onAnswer, onError) : overTcp(to, message, onAnswer, onError)
  })
}

type Close = () => void

/** A connected UDP socket receives packets only from that server, and gets an error if the port is closed. */
function overUdp(
  to: Address,
  message: Uint8Array,
  onAnswer: (answer: Uint8Array) => void,
  onError: (error: Error) => void,
): Close {
  const socket = createSocket(isIPv6(to.host) ? 'udp6' : 'udp4')
  let open = true
  socket.on('message', (bytes) => open && onAnswer(bytes))
  socket.on('error', (error) => open && onError(error))
  // Not the callback of `connect`, which is also called if there is no route.
  socket.on('connect', () => open && socket.send(message, (error) => error !== null && open && onError(error)))
  socket.connect(to.port, to.host)
  return () => {
    open = false
    socket.close()
  }
}

function overTcp(
  to: Address,
  message: Uint8Array,
  onAnswer: (answer: Uint8Array) => void,
  onError: (error: Error) => void,
): Close {
  const socket = connect(to.port, to.host)
  const read = makeFrameReader((answer) => {
    onAnswer(answer)
    return true
  })
  socket.on('data', (chunk: Buffer) => read(chunk))
  socket.on('end', () => onError(Object.assign(new Error('EOF'), { code: 'EOF' })))
  socket.on('error', onError)
  const framed = Buffer.allocUnsafe(LENGTH_BYTES + message.length)
  framed.writeUInt16BE(message.length)
  framed.set(message, LENGTH_BYTES)
  socket.write(framed)
  return () => {
    socket.removeAllListeners('end')
    // Ignore errors caused by the close.
    socket.removeAllListeners('error').on('error', () => {})
    socket.destroy()
  }
}

function timeout(to: Address): Error {
  return Object.assign(new Error(`no answer from ${to.host} port ${to.port}: i/o timeout`), { code: 'ETIMEDOUT' })
}
