/** Searches the keys and values under a folder. The tree may be large, so it is fetched once instead of streamed. */
import { useEffect, useState } from 'preact/hooks'
import type { KVPair } from '../../src/api/index.ts'
import { agentOf, reasonOf } from '../agent.ts'
import { linkToKey } from '../pages/kv-links.ts'
import type { Route } from '../router.ts'
import { useTexts } from '../texts/index.ts'
import { treeOf } from '../trees.ts'
import { toDisplayValue } from '../values.ts'
import { Rows } from './rows.tsx'

const ROW_PX = 44
const EXCERPT_CHARS = 60

export function SearchResults({ route, prefix, wanted: filter }: { route: Route; prefix: string; wanted: string }) {
  const texts = useTexts()
  const [pairs, setPairs] = useState<KVPair[]>()
  const [failure, setFailure] = useState<string>()
  useEffect(() => {
    let current = true
    setPairs(undefined)
    treeOf(agentOf(route.datacenter), prefix)
      .then((all) => current && setPairs(all))
      .catch((error: unknown) => current && setFailure(reasonOf(error)))
    return () => {
      current = false
    }
  }, [route.datacenter, prefix])
  if (failure !== undefined) return <p class="notice critical">{failure}</p>
  if (pairs === undefined) return <p class="quiet">{texts.common.loading}</p>
  const text = filter.toLowerCase()
  const found = pairs.flatMap((pair) => {
    const excerpt = excerptOf(pair, text)
    return excerpt === undefined && !pair.Key.slice(prefix.length).toLowerCase().includes(text)
      ? []
      : [{ key: pair.Key, excerpt }]
  })
  return (
    <>
      <p class="quiet" aria-live="polite">
        {found.length === 0 ? texts.common.noMatch : texts.common.count(found.length, pairs.length)}
      </p>
      <Rows items={found} height={ROW_PX} keyOf={({ key }) => key} label={texts.common.search}>
        {({ key, excerpt }) => (
          <a class="row" href={linkToKey(route.datacenter, key)}>
            <span class="title">{key.slice(prefix.length)}</span>
            <code class="quiet">{excerpt}</code>
          </a>
        )}
      </Rows>
    </>
  )
}

/** The part of the value around the match. */
function excerptOf({ Value }: KVPair, text: string): string | undefined {
  const { text: value, binary } = toDisplayValue(Value)
  const at = binary ? -1 : value.toLowerCase().indexOf(text)
  return at < 0 ? undefined : value.slice(Math.max(0, at - EXCERPT_CHARS / 3), at + EXCERPT_CHARS).replace(/\s+/g, ' ')
}
