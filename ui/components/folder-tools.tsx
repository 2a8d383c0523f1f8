/** Actions on a whole KV folder: export, import, rename, copy and delete. */
import { useState } from 'preact/hooks'
import { agentOf } from '../agent.ts'
import { linkToKey } from '../pages/kv-links.ts'
import { navigate, type Route } from '../router.ts'
import { useTexts } from '../texts/index.ts'
import { countExpiring, exported, moveTree, readExported, treeOf, writeKeys } from '../trees.ts'
import { ActionButton, ActionError, useAction } from './action.tsx'
import { download } from './download.ts'
import type { UndoState } from './undo.tsx'

interface FolderToolsProps {
  route: Route
  prefix: string
  mayWrite: boolean
  undo: UndoState
}

export function FolderTools({ route, prefix, mayWrite, undo }: FolderToolsProps) {
  const texts = useTexts()
  const consul = () => agentOf(route.datacenter)
  return (
    <details class="folder-tools">
      <summary>{texts.kv.folder}</summary>
      <div class="tools">
        <ActionButton
          perform={async () =>
            download(`${prefix.replaceAll('/', '-') || 'kv-'}export.json`, exported(await treeOf(consul(), prefix)))
          }
        >
          {texts.kv.export}
        </ActionButton>
        {mayWrite ? <Import route={route} /> : null}
        {mayWrite && prefix !== '' ? (
          <>
            <Move route={route} prefix={prefix} />
            <ActionButton
              kind="danger"
              question={texts.kv.deleteFolder(prefix)}
              perform={async () => {
                const keys = await treeOf(consul(), prefix)
                await consul().kv.delete(prefix, { recurse: true })
                undo.set({ datacenter: route.datacenter, keys })
              }}
            >
              {texts.common.delete}
            </ActionButton>
          </>
        ) : null}
      </div>
    </details>
  )
}

function Import({ route }: { route: Route }) {
  const texts = useTexts()
  const action = useAction()
  return (
    <label class="button">
      {texts.kv.import}
      <input
        type="file"
        accept=".json,application/json"
        disabled={action.busy}
        onChange={(event) => {
          const file = event.currentTarget.files?.[0]
          event.currentTarget.value = ''
          if (file === undefined) return
          void action.run(async () => {
            const keys = readExported(await file.text())
            const expiring = countExpiring(keys)
            const warning = expiring > 0 ? `\n${texts.kv.losesExpiry(expiring)}` : ''
            if (confirm(texts.kv.importQuestion(keys.length) + warning))
              await writeKeys(agentOf(route.datacenter), keys, true)
          })
        }}
      />
      <ActionError action={action} />
    </label>
  )
}

function Move({ route, prefix }: { route: Route; prefix: string }) {
  const texts = useTexts()
  const [to, setTo] = useState(prefix)
  const target = to.endsWith('/') ? to : `${to}/`
  const move = (keep: boolean) => async () => {
    const consul = agentOf(route.datacenter)
    const pairs = await treeOf(consul, prefix)
    const expiring = countExpiring(pairs)
    if (expiring > 0 && !confirm(texts.kv.losesExpiry(expiring))) return
    const present = await moveTree(consul, pairs, prefix, target, keep)
    if (present.length > 0) throw new Error(texts.kv.present(present.slice(0, 5).join(', ')))
    navigate(linkToKey(route.datacenter, target))
  }
  // A folder cannot be moved or copied into itself.
  const disabled = to === '' || target.startsWith(prefix)
  return (
    <>
      <input aria-label={texts.kv.newPlace} value={to} onInput={(event) => setTo(event.currentTarget.value)} />
      <ActionButton perform={move(false)} disabled={disabled}>
        {texts.kv.rename}
      </ActionButton>
      <ActionButton perform={move(true)} disabled={disabled}>
        {texts.common.copy}
      </ActionButton>
    </>
  )
}
