/** SOCKS5 through the library `socks`. Load this file on first use. The proxy resolves host names. */
import type { Socket } from 'node:net'
import { SocksClient } from 'socks'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import type { DialTarget } from '../net/dial.ts'
import { type HttpUrl, unescaped } from './url.ts'

/** RFC 1929's limit. Beyond it the library would throw in an event handler. */
const CREDENTIAL_BYTES_MAX = 255

/** @param socket is connected to the proxy. It is destroyed if the handshake fails */
export async function socksConnect(
  socket: Socket,
  destination: DialTarget,
  { user }: HttpUrl,
  { timeoutMs, signal }: { timeoutMs: Millis; signal: AbortSignal },
): Promise<void> {
  const [userId, password] = [unescaped(user?.name ?? ''), unescaped(user?.password ?? '')]
  if (Math.max(Buffer.byteLength(userId), Buffer.byteLength(password)) > CREDENTIAL_BYTES_MAX) {
    throw new Error(`the user name or the password is longer than ${CREDENTIAL_BYTES_MAX} bytes`)
  }
  signal.throwIfAborted()
  if (socket.destroyed) throw socket.errored ?? new Error('unexpected EOF')
  const stop = () => socket.destroy()
  signal.addEventListener('abort', stop)
  try {
    // With a socket, the proxy's address is required but unused.
    const proxy = { type: 5, host: '', port: 0, userId, password } as const
    await SocksClient.createConnection({
      command: 'connect',
      existing_socket: socket,
      proxy,
      destination,
      timeout: timeoutMs,
    })
  } catch (error) {
    // Not as the cause, since the library's error holds the password.
    throw new Error(messageOf(error))
  } finally {
    signal.removeEventListener('abort', stop)
  }
}
