/**
 * Tells systemd that this process is ready: one datagram to the socket that a unit of `Type=notify` names, as sd_notify(3)
 * has it. It must come from the process itself, since by default systemd believes nobody else. Where Node has no way to
 * such sockets, the program systemd-notify is run, which units with `NotifyAccess=all` believe. Source of what is told:
 * Consul's agent/systemd/notify.go.
 */
import { execFile } from 'node:child_process'
import { messageOf } from '../../base/message-of.ts'
import { systemWords } from '../../base/system-words.ts'
import { openDatagrams, type SystemLibrary, systemLibrary } from '../net/unix-datagram.ts'

const READY = 'READY=1'

/**
 * Never throws: an agent runs as well untold.
 * @param path the socket, `@` standing for the zero byte of an abstract one; none when nobody wants to know
 * @param failed is told why it could not be said
 */
export function tellReady(path: string | undefined, failed: (why: string) => void): void {
  if (path === undefined || path === '') return
  try {
    const library = systemLibrary()
    if (library === undefined) execFile('systemd-notify', ['--ready'], (error) => error && failed(systemWords(error)))
    else send(library, path, READY)
  } catch (error) {
    failed(messageOf(error))
  }
}

function send(library: SystemLibrary, path: string, text: string): void {
  const socket = openDatagrams(library)
  try {
    if (!socket.send(path, Buffer.from(text))) throw new Error(`nobody listens at ${path}`)
  } finally {
    socket.close()
  }
}
