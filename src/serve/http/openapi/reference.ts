/** The endpoint reference in docs/reference/http-api.md. `node scripts/http-reference.ts` writes it; a test fails if it is stale. */
import { type BodyLimit, operationsOf, type Permission, type Route } from '../framework/endpoint.ts'
import { formatPermissions, resolvePermission } from './permissions.ts'

/** A Markdown table with one row per operation, sorted by path. */
export function endpointReference(routes: readonly Route[]): string {
  const rows = routes
    .toSorted((a, b) => (a.pattern < b.pattern ? -1 : 1))
    .flatMap((route) =>
      operationsOf(route).map(({ method, path, operation: { summary, permission, body, blocking } }) => {
        const hasBody = method === 'PUT' || method === 'POST' || body !== undefined
        const limit = hasBody ? formatLimit(route.endpoint.bodyLimit!) : ''
        return `| \`${method} ${path}\` | ${summary} | ${formatPermission(permission)} | ${limit} | ${blocking ? 'yes' : ''} |\n`
      }),
    )
  return `| endpoint | description | ACL | body limit | event stream |\n|---|---|---|---|---|\n${rows.join('')}`
}

function formatPermission(permission: Permission): string {
  const { refused, filtered, secrets } = resolvePermission(permission)
  const parts = [
    refused && formatPermissions(refused),
    filtered && `filtered by ${formatPermissions(filtered)}`,
    secrets && `secrets need ${formatPermissions(secrets)}`,
  ]
  return parts.filter(Boolean).join('; ') || 'none'
}

const CONFIG_KEYS = { kvValueBytesMax: 'limits.kv_max_value_size', txnBytesMax: 'limits.txn_max_req_len' }

function formatLimit(limit: BodyLimit): string {
  if (typeof limit === 'string') return `\`${CONFIG_KEYS[limit]}\``
  if (limit === Number.POSITIVE_INFINITY) return 'unlimited'
  return limit < 1 << 20 ? `${limit >> 10} KiB` : `${limit >> 20} MiB`
}
