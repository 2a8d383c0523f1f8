/** Finds out whether this process may bind a port, even while the port is in use. */
import { once } from 'node:events'
import { createServer } from 'node:net'
import { codeOf } from '../../base/errno.ts'
import type { Address } from '../host.ts'

/**
 * Linux checks the permission before it looks for a conflict, so an attempt takes all into account: root, file and
 * ambient capabilities, `ip_unprivileged_port_start` and security modules.
 */
export async function mayBind({ host, port }: Address): Promise<boolean> {
  const server = createServer((socket) => socket.destroy())
  try {
    await once(server.listen({ host, port }), 'listening')
    await once(server.close(), 'close')
    return true
  } catch (error) {
    return codeOf(error) !== 'EACCES'
  }
}
