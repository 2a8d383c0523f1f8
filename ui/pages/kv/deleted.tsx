/** The deleted keys below a folder, from the history. They can be restored, or the whole folder rolled back. */
import { ArchiveRestore, FileX, Rewind } from 'lucide-preact'
import { useMemo, useState } from 'preact/hooks'
import type { KVRestore, KVVersion } from '../../../src/api/index.ts'
import { pushAll } from '../../../src/base/data/lists.ts'
import { DELETED_KEYS_MAX } from '../../../src/model/kv/history.ts'
import {
  Button,
  confirm,
  Empty,
  LiveValue,
  NameList,
  NoMatch,
  Notice,
  RelativeTime,
  RowName,
  SearchBox,
  Table,
  Toolbar,
  toast,
  useCommonTexts,
  useQuery,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { linkToEntry } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import { useChangeColumns } from './author.tsx'
import { reporting, reportRestored } from './deletion.tsx'
import type { KvProps } from './frame.tsx'
import { useHistoryTexts } from './history-texts.ts'
import { agentClock, kvUrl, useHistoryState } from './requests.ts'
import { HistoryOff, HistoryUnsupported } from './retention.tsx'
import { writeKeys } from './trees.ts'

/** Reads at a time. A browser has six connections to a host. */
const CONCURRENCY = 4
const NONE: KVVersion[] = []

export function DeletedKeys({ datacenter, name, mayWrite }: KvProps & { mayWrite: boolean }) {
  const texts = useHistoryTexts()
  const common = useCommonTexts()
  const state = useHistoryState(datacenter, name)
  const isSupported = state.value?.kind !== 'unsupported'
  // Deletions have neither a value nor flags, so the live JSON is exact.
  const live = useLive<KVVersion[]>(isSupported ? kvUrl(datacenter, name, 'deleted') : undefined)
  const all = live.value ?? NONE
  const filter = useQuery('filter').toLowerCase()
  const rows = useMemo(
    () => all.filter(({ Key }) => Key.slice(name.length).toLowerCase().includes(filter)),
    [all, filter],
  )
  const changeColumns = useChangeColumns(datacenter, all)
  const [busy, setBusy] = useState(false)
  const run = async (action: () => Promise<void>) => {
    setBusy(true)
    await reporting(action)
    setBusy(false)
  }
  // The keys that one write has deleted share its index. The newest deletion comes first.
  const deletions = useMemo(() => Map.groupBy(all, ({ ModifyIndex }) => ModifyIndex), [all])
  const [latest = NONE] = deletions.values()
  // A full list may end within its oldest deletion.
  const isCut = (keys: readonly KVVersion[]) => all.length === DELETED_KEYS_MAX && keys.at(-1) === all.at(-1)
  const restoreTogether = (keys: readonly KVVersion[]) => run(() => restoreDeletion(datacenter, keys, isCut(keys)))
  if (state.value?.kind === 'unsupported') return <HistoryUnsupported reason={state.value.reason} />
  if (state.value === undefined && state.failure === undefined) return <LiveValue live={state}>{() => null}</LiveValue>
  const off = state.value?.kind === 'off' && (
    <HistoryOff datacenter={datacenter} name={name} compact={all.length > 0} onChange={state.again} />
  )
  const none = off || (
    <Empty live={live} icon={ArchiveRestore} title={texts.noDeleted}>
      {texts.noDeletedHelp}
    </Empty>
  )
  const buttons = (row: KVVersion) => (
    <div class="kv-row-actions">
      <Button
        small
        disabled={busy}
        label={texts.restoreKey(row.Key.slice(name.length) || row.Key)}
        onClick={() => run(() => restoreDeleted(datacenter, [row]))}
      >
        {texts.restore}
      </Button>
      {deletions.get(row.ModifyIndex)!.length > 1 && (
        <Button
          small
          kind="ghost"
          icon={ArchiveRestore}
          disabled={busy}
          label={texts.restoreWith(row.Key.slice(name.length) || row.Key, deletions.get(row.ModifyIndex)!.length)}
          onClick={() => restoreTogether(deletions.get(row.ModifyIndex)!)}
        />
      )}
      {!off && (
        <Button
          small
          kind="ghost"
          icon={Rewind}
          disabled={busy}
          label={texts.rollBackBefore(row.Key.slice(name.length) || row.Key)}
          onClick={() => run(() => rollBack(datacenter, name, row.ModifyIndex - 1))}
        />
      )}
    </div>
  )
  return (
    <LiveValue live={live} missing={none}>
      {() => (
        <>
          {off}
          <Toolbar count={[rows.length, all.length]}>
            <SearchBox placeholder={common.name} />
            {mayWrite && latest.length > 1 && (
              <Button icon={ArchiveRestore} busy={busy} onClick={() => restoreTogether(latest)}>
                {(isCut(latest) ? texts.restoreOfLatest : texts.restoreLatest)(latest.length)}
              </Button>
            )}
          </Toolbar>
          {all.length === DELETED_KEYS_MAX && <Notice>{texts.onlyLatest(DELETED_KEYS_MAX)}</Notice>}
          <Table
            label={texts.deletedKeys}
            rows={rows}
            keyOf={({ Key }) => Key}
            empty={<NoMatch clears={['filter']} />}
            columns={[
              {
                id: 'Key',
                header: common.name,
                sortBy: ({ Key }) => Key,
                cell: ({ Key }) => (
                  <RowName href={linkToEntry(datacenter, Key, { tab: 'history' })} icon={FileX}>
                    {Key.slice(name.length) || Key}
                  </RowName>
                ),
              },
              ...changeColumns,
              mayWrite && {
                id: 'actions',
                header: common.actions,
                hideHeader: true,
                width: '10.5rem',
                show: 'always',
                cell: buttons,
              },
            ]}
          />
        </>
      )}
    </LiveValue>
  )
}

/** @param keys those of one deletion */
async function restoreDeletion(datacenter: string, keys: readonly KVVersion[], isCut: boolean): Promise<void> {
  const texts = useHistoryTexts.current()
  const { Time } = keys[0]!
  const body = (
    <>
      {isCut && <Notice tone="warning">{texts.restoresPart}</Notice>}
      <p>{texts.restoreAllHelp}</p>
      {Time && (
        <p>
          {texts.deletedAt} <RelativeTime time={Time} />
        </p>
      )}
      <NameList title={texts.deletedKeys} items={keys.map(({ Key }) => Key)} />
    </>
  )
  if (await confirm({ title: texts.restoreAllQuestion(keys.length), body, action: texts.restore }))
    await restoreDeleted(datacenter, keys)
}

/** Writes each key's last value and flags, unless the key exists again. */
async function restoreDeleted(datacenter: string, deletions: readonly KVVersion[]): Promise<void> {
  const consul = kvAgent(datacenter)
  const lastOf = async ({ Key, ModifyIndex }: KVVersion) => {
    const [last] = (await consul.kv.history(Key, { before: ModifyIndex, limit: 1 })).value
    if (last === undefined || last.Deleted) throw new Error(useHistoryTexts.current().noLongerKept(Key))
    return last
  }
  const keys: KVVersion[] = []
  for (let at = 0; at < deletions.length; at += CONCURRENCY)
    pushAll(keys, await Promise.all(deletions.slice(at, at + CONCURRENCY).map(lastOf)))
  reportRestored(await writeKeys(consul, agentClock, keys, false))
}

/** Restores a folder atomically. That has no condition, so its plan is compared with the confirmed one right before. */
async function rollBack(datacenter: string, folder: string, at: number): Promise<void> {
  const texts = useHistoryTexts.current()
  const restore = (dryRun: boolean) => kvAgent(datacenter).kv.restore(folder, { at, recurse: true, dryRun })
  const planned = await restore(true)
  const question = { title: texts.rollBackQuestion(folder, at), body: <Plan plan={planned} />, danger: true }
  if (!(await confirm({ ...question, datacenter, action: texts.rollBack }))) return
  if (JSON.stringify(await restore(true)) !== JSON.stringify(planned)) throw new Error(texts.notRolledBack)
  const { Index } = await restore(false)
  const undo = { label: texts.undo, run: () => void reporting(() => rollBack(datacenter, folder, Index - 1)) }
  const detail = useCommonTexts.current().inDatacenter(folder || '/', datacenter)
  toast(texts.rolledBack, { detail, action: Index > 0 ? undo : undefined })
}

/** What is lost comes first. */
function Plan({ plan: { Created, Updated, Deleted, Changes } }: { plan: KVRestore }) {
  const texts = useHistoryTexts()
  const counts = { delete: Deleted, update: Updated, create: Created }
  return (
    <div class="stack">
      <p>{texts.plan(Created, Updated, Deleted)}</p>
      {(['delete', 'update', 'create'] as const).map((action) => (
        <NameList
          key={action}
          title={texts.actions[action]}
          count={counts[action]}
          items={Changes.filter(({ Action }) => Action === action).map(({ Key }) => Key)}
        />
      ))}
    </div>
  )
}
