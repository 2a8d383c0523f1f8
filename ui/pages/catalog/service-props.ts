/** What a service's page passes to the page of an instance, and to the tabs that it loads on demand. */
import type { Live } from '../../live.ts'
import type { Route } from '../../router.ts'
import type { Instance } from './instances.ts'

export interface ServiceProps {
  route: Route
  name: string
  peer: string | undefined
  live: Live<Instance[]>
}

export interface ServiceTabProps {
  route: Route
  name: string
  /** "" or the kind of a gateway. */
  kind: string
  /** The path segments after the tab's. */
  rest: readonly string[]
}
