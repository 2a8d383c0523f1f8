import { linkTo } from '../router.ts'

/** URL of a key's page. The key's slashes become path separators. */
export function linkToKey(datacenter: string, key: string, query: Record<string, string | undefined> = {}): string {
  return linkTo(datacenter, ['kv', ...key.split('/')], query)
}
