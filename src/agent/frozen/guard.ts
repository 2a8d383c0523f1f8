/**
 * Decides which requests reach the API of a served snapshot. ACLs cannot: some routes need no token, and the snapshot's
 * own tokens may have been revoked since.
 */
import { secretsEqual } from '../../base/logging/secrets.ts'
import type { HttpHandler } from '../../host/host.ts'
import type { WebUi } from '../../serve/http/endpoints/ui/web-ui.ts'
import { plain } from '../../serve/http/framework/exchange.ts'
import { requestToken } from '../../serve/http/framework/options.ts'
import { isOwnHost } from '../../serve/http/framework/own-hosts.ts'
import { decodePath, NO_PARAMS, parseQuery } from '../../serve/http/framework/params.ts'
import { READ_METHODS } from '../../serve/http/framework/router.ts'
import { READ_ONLY } from './refusals.ts'

/** The routes that read with PUT or POST. A transaction that writes is refused as an RPC. */
const READS_WITH_BODY =
  /^\/v1\/(?:txn$|internal\/acl\/authorize$|agent\/connect\/authorize$|discovery-chain\/|acl\/templated-policy\/preview\/)/

const WRONG_TOKEN = 'ACL not found: this snapshot admits only the token that "consul snapshot serve" has printed'

/** @param ui serves the UI's own files, which a browser needs before the login */
export function guarded(api: HttpHandler, ui: WebUi | undefined, secret: string): HttpHandler {
  return (request) => {
    if (!isOwnHost(request.header('host') ?? ''))
      return plain(403, 'A snapshot is served only under local names, such as 127.0.0.1 and localhost')
    const target = request.url.split('?', 1)[0]!
    const decoded = decodePath(target, false)
    const page = 'path' in decoded ? ui?.(request, decoded.path) : undefined
    if (page !== undefined) return page
    const params = parseQuery(request.url.slice(target.length + 1)) ?? NO_PARAMS
    if (!secretsEqual(secret, requestToken({ request, params }))) return plain(403, WRONG_TOKEN)
    // The backend cannot write anyway. This gives the reason before a handler finds another fault in the request.
    if (!READ_METHODS.has(request.method) && !READS_WITH_BODY.test(target)) return plain(403, READ_ONLY)
    return api(request)
  }
}
