/** Undo for the last deletion on this page. Keys that were recreated in the meantime are not overwritten. */
import { useState } from 'preact/hooks'
import { agentOf } from '../agent.ts'
import { useTexts } from '../texts/index.ts'
import { countExpiring, type Key, writeKeys } from '../trees.ts'
import { ActionButton } from './action.tsx'

export interface UndoState {
  deleted: { datacenter: string; keys: readonly Key[] } | undefined
  set(deleted: UndoState['deleted']): void
}

export function useUndo(): UndoState {
  const [deleted, set] = useState<UndoState['deleted']>()
  return { deleted, set }
}

export function Undo({ undo: { deleted, set } }: { undo: UndoState }) {
  const texts = useTexts()
  if (deleted === undefined) return null
  const { datacenter, keys } = deleted
  const expiring = countExpiring(keys)
  return (
    <p class="notice" role="status">
      {texts.kv.deleted(keys.length)}{' '}
      <ActionButton
        question={expiring > 0 ? texts.kv.losesExpiry(expiring) : undefined}
        perform={async () => {
          const present = await writeKeys(agentOf(datacenter), keys, false)
          set(undefined)
          if (present.length > 0) throw new Error(texts.kv.present(present.slice(0, 5).join(', ')))
        }}
      >
        {texts.kv.undo}
      </ActionButton>
    </p>
  )
}
