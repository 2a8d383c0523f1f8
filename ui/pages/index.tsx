/** Maps URLs to pages. All but the landing page are loaded on demand. */
import type { ComponentType } from 'preact'
import type { Route } from '../router.ts'
import { Overview } from './overview/index.tsx'

export type Page = ComponentType<{ route: Route }>

interface Section {
  /** First path segment after the datacenter. */
  path: string
  /**
   * @param rest the remaining path segments
   * @returns undefined if there is no such page
   */
  page(rest: readonly string[]): Page | Promise<Page> | undefined
}

/** Loads a page once, and returns it synchronously afterwards. */
function lazy(load: () => Promise<{ default: Page }>): () => Page | Promise<Page> {
  let page: Page | undefined
  let loading: Promise<Page> | undefined
  return () => {
    if (page !== undefined || loading !== undefined) return page ?? loading!
    loading = load().then((module) => {
      page = module.default
      return page
    })
    loading.catch(() => {
      loading = undefined
    })
    return loading
  }
}

const services = lazy(() => import('./catalog/services.tsx'))
const service = lazy(() => import('./catalog/service.tsx'))
const nodes = lazy(() => import('./catalog/nodes.tsx'))
const node = lazy(() => import('./catalog/node.tsx'))
const history = lazy(() => import('./history/index.tsx'))
const kv = lazy(() => import('./kv/index.tsx'))
const intentions = lazy(() => import('./intentions/index.tsx'))
const queries = lazy(() => import('./queries/index.tsx'))
const config = lazy(() => import('./config/index.tsx'))
const peers = lazy(() => import('./peers/index.tsx'))
const routingConfig = lazy(() => import('./mesh/routing-config.tsx'))
const acl = lazy(() => import('./acl/index.tsx'))
const servers = lazy(() => import('./overview/servers.tsx'))

export const SECTIONS: readonly Section[] = [
  { path: 'overview', page: ([tab]) => (tab === 'server-status' ? servers() : Overview) },
  { path: 'services', page: ([name]) => (name ? service() : services()) },
  { path: 'nodes', page: ([name]) => (name ? node() : nodes()) },
  { path: 'history', page: history },
  { path: 'kv', page: kv },
  { path: 'intentions', page: intentions },
  { path: 'queries', page: queries },
  { path: 'config', page: config },
  { path: 'peers', page: peers },
  { path: 'routing-config', page: (rest) => (rest[0] ? routingConfig() : undefined) },
  { path: 'acls', page: acl },
]
