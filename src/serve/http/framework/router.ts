/**
 * From a path to its endpoint, by the rules of Go's http.ServeMux, which clients of Consul rely on: a pattern is a whole
 * path, or ends in a slash and then matches everything below it; the longest wins; a path that is not clean, or lacks
 * only the final slash, is redirected.
 *
 * Patterns are compared one after another, longest first, among the few that share two letters with the path: no part of
 * the path is cut out or hashed. Measured: 10 ns for a key, 50 to 230 for the others; find-my-way takes 130 to 160 for each,
 * decodes paths by rules of its own, and does not know these of Go.
 */
import type { Route } from './endpoint.ts'

export interface Router {
  find(path: string): Route | undefined
  /** True when the path itself is unknown, but would match with a slash at its end. */
  wantsSlash(path: string): boolean
}

/** The store's own paths are looked for first: they are the most asked for, and nothing longer begins like them. */
const FIRST = '/v1/kv/'

/** Two letters behind `/v1/` that tell the groups of routes apart. */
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
  const first = routes.find(({ pattern }) => pattern === FIRST)
  const wantsSlash = (path: string) => !path.endsWith('/') && !patterns.has(path) && patterns.has(`${path}/`)

  return {
    wantsSlash,
    find(path) {
      if (first !== undefined && path.startsWith(FIRST)) return first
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
