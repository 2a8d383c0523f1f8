/** Config entry pages. */
import type { ConfigEntry } from '../../../src/api/index.ts'
import { CONFIG_KINDS } from '../../../src/model/config-entries/config-entry.ts'
import { agentOf } from '../../agent.ts'
import { Document } from '../../components/document.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { Search } from '../../components/search.tsx'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, navigate, type Route } from '../../router.ts'
import { useTexts } from '../../texts/index.ts'

/** `config`, `config/new` and `config/KIND/NAME`. */
export default function Config({ route }: { route: Route }) {
  const [, kind, ...name] = route.path
  if (kind === 'new') return <NewEntry route={route} />
  return kind ? <Entry route={route} kind={kind} name={name.join('/')} /> : <Entries route={route} />
}

function Entries({ route }: { route: Route }) {
  const texts = useTexts()
  const filter = (route.query.get('filter') ?? '').toLowerCase()
  return (
    <>
      <h1>{texts.nav.config}</h1>
      <div class="tools">
        <Search value={route.query.get('filter') ?? ''} help={texts.common.name} />
        <a class="button primary" href={linkTo(route.datacenter, ['config', 'new'])}>
          {texts.common.create}
        </a>
      </div>
      {CONFIG_KINDS.map((kind) => (
        <Kind key={kind} route={route} kind={kind} wanted={filter} />
      ))}
    </>
  )
}

/** Renders nothing for a kind without entries. */
function Kind({ route, kind, wanted: filter }: { route: Route; kind: string; wanted: string }) {
  const { value = [], failure } = useLive<ConfigEntry[]>(
    `/v1/config/${kind}?dc=${encodeURIComponent(route.datacenter)}`,
  )
  const found = value.filter(({ Name }) => `${kind} ${Name}`.toLowerCase().includes(filter))
  if (failure !== undefined) return <p class="notice critical">{`${kind}: ${failure}`}</p>
  if (found.length === 0) return null
  return (
    <section>
      <h2>{kind}</h2>
      <ul class="plain">
        {found.map(({ Name }) => (
          <li key={Name}>
            <a href={linkTo(route.datacenter, ['config', kind, Name])}>{Name}</a>
          </li>
        ))}
      </ul>
    </section>
  )
}

function Entry({ route, kind, name }: { route: Route; kind: string; name: string }) {
  const texts = useTexts()
  const path = `/v1/config/${encodeURIComponent(kind)}/${encodeURIComponent(name)}`
  const live = useLive<ConfigEntry>(`${path}?dc=${encodeURIComponent(route.datacenter)}`)
  const mayWrite = usePermission(route.datacenter, 'operator', 'write')
  return (
    <>
      <p>
        <a href={linkTo(route.datacenter, ['config'])}>← {texts.nav.config}</a>
      </p>
      <h1>{`${kind} / ${name}`}</h1>
      <LiveValue live={live}>
        {(entry) => (
          <Document
            label={texts.nav.config}
            value={entry}
            mayWrite={mayWrite}
            save={async (next: ConfigEntry) => {
              const written = await agentOf(route.datacenter).config.set(next, { cas: entry.ModifyIndex })
              if (!written) throw new Error(texts.common.overtaken)
            }}
            remove={async () => {
              await agentOf(route.datacenter).config.delete(kind, name)
              navigate(linkTo(route.datacenter, ['config']), { saved: true })
            }}
          />
        )}
      </LiveValue>
    </>
  )
}

function NewEntry({ route }: { route: Route }) {
  const texts = useTexts()
  return (
    <>
      <h1>{`${texts.common.create}: ${texts.nav.config}`}</h1>
      <p class="quiet">{CONFIG_KINDS.join(', ')}</p>
      <Document
        label={texts.nav.config}
        value={{ Kind: 'service-defaults', Name: '', Protocol: 'http' }}
        mayWrite
        save={async (entry: ConfigEntry) => {
          if (!(await agentOf(route.datacenter).config.set(entry, { cas: 0 }))) throw new Error(texts.common.exists)
          navigate(linkTo(route.datacenter, ['config', entry.Kind, entry.Name]), { saved: true })
        }}
      />
    </>
  )
}
