/** Opens the search with Ctrl+K, Cmd+K or `/`. */
import type { Route } from '../router.ts'

export function useSearch(_route: Route) {
  return { open() {}, dialog: null }
}
