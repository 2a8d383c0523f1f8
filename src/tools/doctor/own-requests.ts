/** Marks the requests of `consul doctor`, so that no later run reports those that ACLs refuse. */
import type { Transport } from '../../api/index.ts'
import { DOCTOR_USER_AGENT } from '../../model/acl/denials.ts'

/** Options of the client. */
export const AS_DOCTOR = {
  intercept(transport: Transport): Transport {
    return (request) => transport({ ...request, headers: { ...request.headers, 'User-Agent': DOCTOR_USER_AGENT } })
  },
}
