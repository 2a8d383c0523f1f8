/** Describes dial failures with the error messages that Consul users know. */

import { codeOf, systemErrorMessage } from '../../base/errno.ts'
import { joinHostPort } from '../../base/host-port.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Address } from '../host.ts'

/** @param from prefix for the address: Go's placeholder for an unset local address, where one could be configured */
export function dialErrorMessage(error: unknown, to: Address, from = ''): string {
  const code = codeOf(error)
  if (code === 'ENOTFOUND') return `lookup ${to.host}: ${systemErrorMessage(error)}`
  const isConnect = (error as NodeJS.ErrnoException).syscall === 'connect'
  if (!isConnect && code !== 'ETIMEDOUT') return messageOf(error)
  // The caller's timeout expires before the kernel's.
  const reason = code === 'ETIMEDOUT' ? 'i/o timeout' : `connect: ${systemErrorMessage(error)}`
  return `dial tcp ${from}${joinHostPort(to.host, to.port)}: ${reason}`
}
