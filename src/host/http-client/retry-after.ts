/** Reads the Retry-After header, which holds seconds or a date (RFC 9110, section 10.2.3). */
import type { Millis, WallMs } from '../../base/text/units.ts'
import type { OutboundResponse } from '../host.ts'

/** @returns 0 if the header is absent or invalid, and less for a date in the past */
export function retryAfterMs(headers: OutboundResponse['headers'], now: WallMs): Millis {
  const value = headers?.['retry-after'] ?? ''
  return (/^\d+$/.test(value) ? Number(value) * 1000 : Date.parse(value) - now) || 0
}
