/** Shows one key. The editor is in kv-edit.tsx. */
import { useRef } from 'preact/hooks'
import type { Session } from '../../src/api/index.ts'
import { agentOf } from '../agent.ts'
import { ActionButton } from '../components/action.tsx'
import { Crumbs } from '../components/crumbs.tsx'
import { download } from '../components/download.ts'
import { type Entry, KvEdit } from '../components/kv-edit.tsx'
import { LiveValue } from '../components/live-value.tsx'
import { Pairs } from '../components/pairs.tsx'
import { Undo, type UndoState, useUndo } from '../components/undo.tsx'
import { useLive } from '../live.ts'
import { usePermission } from '../permissions.ts'
import { hasUnsaved, linkTo, type Route } from '../router.ts'
import { useTexts } from '../texts/index.ts'
import { treeOf } from '../trees.ts'
import { bytesOf, toDisplayValue } from '../values.ts'
import { linkToKey } from './kv-links.ts'

const NEW: Entry = { Value: null, ModifyIndex: 0, LockIndex: 0, Flags: 0 }

export default function KvKey({ route, name }: { route: Route; name: string }) {
  const path = name.split('/').map(encodeURIComponent).join('/')
  const live = useLive<Entry[]>(`/v1/kv/${path}?dc=${encodeURIComponent(route.datacenter)}`)
  const mayWrite = usePermission(route.datacenter, 'key', 'write', name)
  const undo = useUndo()
  const read = live.missing ? NEW : live.value?.[0]
  const edited = useRef<Entry | undefined>(undefined)
  if (!route.query.has('edit')) edited.current = undefined
  else if (read !== undefined && (mayWrite || hasUnsaved())) edited.current = read
  else if (!hasUnsaved()) edited.current = undefined
  return (
    <>
      <Crumbs route={route} of={name} />
      <Undo undo={undo} />
      {edited.current !== undefined ? (
        <KvEdit route={route} name={name} entry={edited.current} />
      ) : (
        <LiveValue live={live}>
          {([shown = NEW]) => <View route={route} name={name} entry={shown} mayWrite={mayWrite} undo={undo} />}
        </LiveValue>
      )}
    </>
  )
}

interface ViewProps {
  route: Route
  name: string
  entry: Entry
  mayWrite: boolean
  undo: UndoState
}

function View({ route, name, entry, mayWrite, undo }: ViewProps) {
  const texts = useTexts()
  const bytes = bytesOf({ text: entry.Value ?? '', binary: true })
  const { text, binary } = toDisplayValue(bytes)
  const holder = useLive<Session[]>(
    entry.Session ? `/v1/session/info/${entry.Session}?dc=${encodeURIComponent(route.datacenter)}` : undefined,
  ).value?.[0]
  const remove = async () => {
    const consul = agentOf(route.datacenter)
    const keys = await treeOf(consul, name)
    await consul.kv.delete(name)
    undo.set({ datacenter: route.datacenter, keys })
  }
  return (
    <>
      {binary ? (
        <p class="quiet">{texts.kv.binary(bytes.length)}</p>
      ) : (
        <pre class="value">{text || texts.kv.empty}</pre>
      )}
      <div class="tools">
        {mayWrite ? (
          <a class="button primary" href={linkToKey(route.datacenter, name, { edit: '1' })}>
            {texts.common.edit}
          </a>
        ) : null}
        <button type="button" onClick={() => download(name.split('/').at(-1) || 'value', bytes)}>
          {texts.kv.download}
        </button>
        {mayWrite ? (
          <ActionButton kind="danger" perform={remove}>
            {texts.common.delete}
          </ActionButton>
        ) : null}
      </div>
      <Pairs
        pairs={[
          [texts.kv.changed, entry.ModifyIndex],
          [texts.kv.expires, entry.ExpiresAt],
          [texts.kv.flags, entry.Flags || null],
          [
            texts.kv.lockedBy,
            holder ? (
              <a href={linkTo(route.datacenter, ['nodes', holder.Node])}>{holder.Name || holder.ID}</a>
            ) : (
              entry.Session
            ),
          ],
        ]}
      />
    </>
  )
}
