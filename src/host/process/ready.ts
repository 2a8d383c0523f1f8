/**
 * Notifies systemd that the process is ready, with one datagram to the socket of a `Type=notify` unit (sd_notify(3)).
 * By default systemd accepts it only from the main process. If Node cannot use Unix datagram sockets, `systemd-notify`
 * is run instead, which requires `NotifyAccess=all`. Source: Consul's agent/systemd/notify.go.
 */
import { execFile } from 'node:child_process'
import { systemErrorMessage } from '../../base/errno.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Libc, loadLibc, openDatagrams } from '../net/unix-datagram.ts'

const READY = 'READY=1'

/**
 * Never throws, since the agent works without the notification.
 * @param path the socket, with `@` for the leading NUL of an abstract one; undefined or "" does nothing
 * @param onError called with the reason if the notification fails
 */
export function notifyReady(path: string | undefined, onError: (reason: string) => void): void {
  if (path === undefined || path === '') return
  try {
    const libc = loadLibc()
    if (libc === undefined)
      execFile('systemd-notify', ['--ready'], (error) => error && onError(systemErrorMessage(error)))
    else send(libc, path, READY)
  } catch (error) {
    onError(messageOf(error))
  }
}

function send(libc: Libc, path: string, text: string): void {
  const socket = openDatagrams(libc)
  try {
    if (!socket.send(path, Buffer.from(text))) throw new Error(`failed to send to ${path}`)
  } finally {
    socket.close()
  }
}
