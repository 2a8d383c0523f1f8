/** Breadcrumbs of a key, with a link for each folder. */
import { linkToKey } from '../pages/kv-links.ts'
import { linkTo, type Route } from '../router.ts'
import { useTexts } from '../texts/index.ts'

export function Crumbs({ route, of }: { route: Route; of: string }) {
  const texts = useTexts()
  const parts = of.split('/')
  const last = parts.pop()
  return (
    <h1 class="crumbs">
      <a href={linkTo(route.datacenter, ['kv'])}>{texts.kv.title}</a>
      {parts.map((part, at) => (
        <span key={parts.slice(0, at + 1).join('/')}>
          {' / '}
          <a href={linkToKey(route.datacenter, `${parts.slice(0, at + 1).join('/')}/`)}>{part || '""'}</a>
        </span>
      ))}
      {last ? ` / ${last}` : null}
    </h1>
  )
}
