/** How the listeners that authorize or route by path normalize requests. */
import type { RequestNormalization } from '../../../model/config-entries/proxy.ts'
import { NORMALIZATION_ACTIONS } from '../../../model/config-entries/rules-proxy.ts'
import type { HttpConnectionManager, Route } from '../../../model/envoy/types.ts'
import { escapeRegex } from '../authorization/conditions.ts'
import type { CatalogReader } from '../reader.ts'

const SLASH = '(?:/|%(?:25)*(?:2f|5c))'
/** A `..` to the end of its segment, in the forms that normalization leaves but an application may resolve. */
const DOT_SEGMENT = String.raw`(?:\.|%(?:25)*2e){2}(?:[/;].*|%(?:25)*(?:2f|5c|3b).*)?`

/**
 * The routes that must precede these, so that no request leaves a route's path. A rewrite to a path that ends in a
 * slash starts a segment where the prefix ends, which would turn `/v1../admin` into `/public/../admin`.
 */
export function dotSegmentGuards(routes: readonly Route[]): Route[] {
  const rewriteOf = ({ route }: Route) => route?.prefix_rewrite ?? route?.regex_rewrite?.substitution
  if (routes.every((each) => each.match?.prefix === '/' && rewriteOf(each) === undefined)) return []
  const openPrefixes = routes.flatMap((each) => {
    const prefix = each.match?.prefix
    return prefix?.endsWith('/') === false && rewriteOf(each)?.endsWith('/') ? [escapeRegex(prefix)] : []
  })
  return [`.*${SLASH}`, ...new Set(openPrefixes)].map((start) => ({
    match: { safe_regex: { regex: `(?is)${start}${DOT_SEGMENT}` } },
    direct_response: { status: 400 },
  }))
}

function meshNormalization(reader: CatalogReader): RequestNormalization | null {
  return reader.read('meshConfig', {})?.HTTP?.Incoming?.RequestNormalization ?? null
}

/**
 * The `mesh` entry's `RequestNormalization`, as fields of a connection manager.
 * @param byDefault whether paths are normalized without that block. A sidecar's are not: its intentions need no help.
 */
export function normalization(reader: CatalogReader, byDefault: boolean): HttpConnectionManager {
  const settings = reader.derive(meshNormalization, null)
  if (settings === null) return byDefault ? { normalize_path: true } : {}
  const { PathWithEscapedSlashesAction: slashes, HeadersWithUnderscoresAction: underscores } = NORMALIZATION_ACTIONS
  // The action of a later version is taken as the strictest.
  const known = <T extends string>(actions: readonly T[], given: string) =>
    actions.find((action) => action === given) ?? 'REJECT_REQUEST'
  return {
    ...(!settings.InsecureDisablePathNormalization && { normalize_path: true }),
    ...(settings.MergeSlashes && { merge_slashes: true }),
    ...(settings.PathWithEscapedSlashesAction !== '' && {
      path_with_escaped_slashes_action: known(slashes, settings.PathWithEscapedSlashesAction),
    }),
    ...(settings.HeadersWithUnderscoresAction !== '' && {
      common_http_protocol_options: {
        headers_with_underscores_action: known(underscores, settings.HeadersWithUnderscoresAction),
      },
    }),
  }
}
