/**
 * Maps a path to its endpoint by the rules of Go's http.ServeMux, which Consul clients rely on: a pattern is an exact
 * path, or ends in a slash and matches everything under it; the longest pattern wins; a path that is not clean, or
 * lacks only the trailing slash, is redirected.
 *
 * Patterns are grouped by two characters of the path and compared linearly, longest first, so the path is never sliced
 * or hashed. Measured: 10 ns for a KV key and 50 to 230 ns for other paths. find-my-way takes 130 to 160 ns for each,
 * decodes paths differently, and lacks Go's rules.
 */

import type { Route } from './endpoint.ts'
import { cleanPath } from './params.ts'

export interface Router {
  find(path: string): Route | undefined
  /** True if the path has no route but would match with a trailing slash. */
  wantsSlash(path: string): boolean
}

/** Methods that `allow_write_http_from` does not restrict. */
export const READ_METHODS = new Set(['GET', 'HEAD', 'OPTIONS'])

/**
 * Routes a write by its literal path, or else by the normalized one (empty, `.` and `..` segments resolved). The body
 * limit lookup, the audit log and the handler must all route this way, or a body is read under the limit of another
 * endpoint.
 */
export function routeOfWrite(router: Router, method: string, path: string): { route: Route; path: string } | undefined {
  const match = (candidate: string) => {
    const route = router.find(candidate)
    const allowed = route !== undefined && (route.methods.length === 0 || route.methods.includes(method))
    return allowed ? { route, path: candidate } : undefined
  }
  return match(path) ?? match(cleanPath(path))
}

/** KV paths are checked first: they are the most frequent, and no other pattern starts with this prefix. */
const KV_PREFIX = '/v1/kv/'

/** Group key: two characters after `/v1/` that distinguish the groups of routes. */
function groupOf(path: string): number {
  return path.charCodeAt(4) * 256 + path.charCodeAt(6)
}

export function makeRouter(routes: readonly Route[]): Router {
  const groups = new Map<number, Route[]>()
  for (const route of routes) {
    const group = groups.get(groupOf(route.pattern))
    if (group === undefined) groups.set(groupOf(route.pattern), [route])
    else group.push(route)
  }
  for (const group of groups.values()) group.sort((a, b) => b.pattern.length - a.pattern.length)
  const patterns = new Set(routes.map(({ pattern }) => pattern))
  const kvRoute = routes.find(({ pattern }) => pattern === KV_PREFIX)
  const wantsSlash = (path: string) => !path.endsWith('/') && !patterns.has(path) && patterns.has(`${path}/`)

  return {
    wantsSlash,
    find(path) {
      if (kvRoute !== undefined && path.startsWith(KV_PREFIX)) return kvRoute
      const group = groups.get(groupOf(path))
      if (group === undefined) return undefined
      let lacksSlash = false
      for (const route of group) {
        const { pattern } = route
        const longer = pattern.length - path.length
        if (longer > 1) continue
        if (longer === 1) lacksSlash ||= pattern.endsWith('/') && pattern.startsWith(path)
        else if (longer === 0 && pattern === path) return route
        else if (pattern.endsWith('/') && path.startsWith(pattern)) return lacksSlash ? undefined : route
      }
      return undefined
    },
  }
}
