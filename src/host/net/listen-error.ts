/** Reports listen failures with the error messages that Consul users know. */

import { systemErrorMessage } from '../../base/errno.ts'
import { joinHostPort, socketPath } from '../../base/host-port.ts'
import type { Address } from '../host.ts'

/** @throws an error that names the network, the address and the reason */
export async function withListenError<T>(
  network: 'udp' | 'tcp' | 'unix',
  at: Address,
  listening: Promise<T>,
): Promise<T> {
  try {
    return await listening
  } catch (error) {
    const where = socketPath(at.host) ?? joinHostPort(at.host, at.port)
    throw new Error(`listen ${network} ${where}: bind: ${systemErrorMessage(error)}`, { cause: error })
  }
}
