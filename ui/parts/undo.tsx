/** Undo for the last deletion on this page. Keys that were recreated in the meantime are not overwritten. */
import { useState } from 'preact/hooks'
import { agentOf } from '../agent.ts'
import { useTexts } from '../texts/index.ts'
import { type Key, writeKeys } from '../trees.ts'
import { Act } from './act.tsx'

export interface Undoing {
  deleted: { datacenter: string; keys: readonly Key[] } | undefined
  set(deleted: Undoing['deleted']): void
}

export function useUndo(): Undoing {
  const [deleted, set] = useState<Undoing['deleted']>()
  return { deleted, set }
}

export function Undo({ undo: { deleted, set } }: { undo: Undoing }) {
  const texts = useTexts()
  if (deleted === undefined) return null
  const { datacenter, keys } = deleted
  return (
    <p class="notice" role="status">
      {texts.kv.deleted(keys.length)}{' '}
      <Act
        perform={async () => {
          const present = await writeKeys(agentOf(datacenter), keys, false)
          set(undefined)
          if (present.length > 0) throw new Error(texts.kv.present(present.slice(0, 5).join(', ')))
        }}
      >
        {texts.kv.undo}
      </Act>
    </p>
  )
}
