/** The error for a token that must not leave its datacenter yet (dispatch/servers/local-tokens.ts). */
import { ConsulError, ERRORS } from '../../model/errors.ts'

const REASON = 'this server cannot tell whether the token is local, and so does not send it to another datacenter'

/**
 * A request was not forwarded, because its token may be local. It says nothing about the other datacenter, so neither
 * the down policy nor a failover applies. Agents recognize the text of `no-leader`, and retry.
 */
export class WithheldTokenError extends ConsulError {
  constructor() {
    super('no-leader', `${ERRORS['no-leader'].text}: ${REASON}`)
  }
}
