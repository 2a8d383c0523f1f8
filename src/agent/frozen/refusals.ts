/** The errors for what a served snapshot cannot do. */
import { callerError } from '../../model/errors.ts'

export const READ_ONLY = 'This is a read-only snapshot (consul snapshot serve): send writes to an agent of the cluster'

export function refuseWrite(): never {
  throw callerError('permission-denied', READ_ONLY)
}

export function notInSnapshot(): never {
  throw callerError('not-built', 'This is a snapshot (consul snapshot serve): only a running agent can answer that')
}
