/** KV browser: a folder listing, search results within a folder, or a single key. */
import { useState } from 'preact/hooks'
import { agentOf } from '../agent.ts'
import { ActionError, useAction } from '../components/action.tsx'
import { Crumbs } from '../components/crumbs.tsx'
import { FolderTools } from '../components/folder-tools.tsx'
import { SearchResults } from '../components/kv-search.tsx'
import { LiveValue } from '../components/live-value.tsx'
import { Rows } from '../components/rows.tsx'
import { Search } from '../components/search.tsx'
import { Undo, useUndo } from '../components/undo.tsx'
import { useLive } from '../live.ts'
import { usePermission } from '../permissions.ts'
import { navigate, type Route } from '../router.ts'
import { useTexts } from '../texts/index.ts'
import KvKey from './kv-key.tsx'
import { linkToKey } from './kv-links.ts'

const ROW_PX = 44

/** `kv/a/b/` is a folder, `kv/a/b` a key. */
export default function Kv({ route }: { route: Route }) {
  const key = route.path.slice(1).join('/')
  return key === '' || key.endsWith('/') ? (
    <Folder route={route} prefix={key} />
  ) : (
    <KvKey key={key} route={route} name={key} />
  )
}

function Folder({ route, prefix }: { route: Route; prefix: string }) {
  const texts = useTexts()
  const filter = route.query.get('filter') ?? ''
  const mayWrite = usePermission(route.datacenter, 'key', 'write', prefix)
  const undo = useUndo()
  const path = prefix.split('/').map(encodeURIComponent).join('/')
  const live = useLive<string[]>(
    filter === '' ? `/v1/kv/${path}?keys&separator=/&dc=${encodeURIComponent(route.datacenter)}` : undefined,
  )
  const keys = live.missing ? { ...live, missing: false, value: [] } : live
  return (
    <>
      <Crumbs route={route} of={prefix} />
      <div class="tools">
        <Search value={filter} help={texts.kv.searchHelp} />
        {mayWrite ? <NewKey route={route} prefix={prefix} /> : null}
      </div>
      <Undo undo={undo} />
      {filter !== '' ? (
        <SearchResults route={route} prefix={prefix} wanted={filter} />
      ) : (
        <LiveValue live={keys}>
          {(all) =>
            all.length === 0 ? (
              <p class="quiet">{texts.common.nothing}</p>
            ) : (
              <Rows items={all} height={ROW_PX} keyOf={(key) => key} label={texts.kv.title}>
                {(key) => (
                  <a class="row" href={linkToKey(route.datacenter, key)}>
                    <span aria-hidden="true">{key.endsWith('/') ? '📁' : '📄'}</span>
                    <span class={key.endsWith('/') ? 'title' : ''}>{key.slice(prefix.length) || key}</span>
                  </a>
                )}
              </Rows>
            )
          }
        </LiveValue>
      )}
      <FolderTools route={route} prefix={prefix} mayWrite={mayWrite} undo={undo} />
    </>
  )
}

function NewKey({ route, prefix }: { route: Route; prefix: string }) {
  const texts = useTexts()
  const [name, setName] = useState('')
  const action = useAction()
  return (
    <form
      class="tools"
      onSubmit={(event) => {
        event.preventDefault()
        const key = prefix + name
        void action.run(async () => {
          // A trailing slash creates a folder, without overwriting an existing one.
          if (key.endsWith('/')) await agentOf(route.datacenter).kv.put(key, '', { cas: 0 })
          setName('')
          navigate(linkToKey(route.datacenter, key, { edit: key.endsWith('/') ? undefined : '1' }))
        })
      }}
    >
      <input
        aria-label={texts.kv.newKey}
        placeholder={texts.kv.newKey}
        value={name}
        onInput={(event) => setName(event.currentTarget.value)}
      />
      <button type="submit" class="primary" disabled={name === '' || action.busy}>
        {texts.common.create}
      </button>
      <ActionError action={action} />
    </form>
  )
}
