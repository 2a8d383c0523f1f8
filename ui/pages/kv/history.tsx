/** The versions of a key: who changed what and when, the diff between any two, and restoring one. */
import { GitCompare, History } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { KVPair, KVVersion } from '../../../src/api/index.ts'
import {
  Actions,
  Badge,
  Button,
  Card,
  type Column,
  confirm,
  Empty,
  LiveValue,
  Table,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { type Requested, useRequest } from '../../components/use-request.ts'
import { useLive } from '../../live.ts'
import { Diff } from '../../saving/diff.tsx'
import { kvAgent } from './agent.ts'
import { useChangeColumns } from './author.tsx'
import { reporting } from './deletion.tsx'
import { draftOf, textOf } from './draft.ts'
import type { KvProps } from './frame.tsx'
import { useHistoryTexts } from './history-texts.ts'
import { saveDraft } from './key-form.tsx'
import { type HistoryState, kvUrl } from './requests.ts'
import { HistoryOff, HistoryUnsupported } from './retention.tsx'
import { useTexts } from './texts.ts'

/** Versions that are shown at first, and with each click. */
const VERSIONS_STEP = 20

interface HistoryProps extends KvProps {
  state: Requested<HistoryState>
  mayWrite: boolean
}

export function KeyHistory({ datacenter, name, state, mayWrite }: HistoryProps) {
  const texts = useHistoryTexts()
  const [limit, setLimit] = useState(VERSIONS_STEP)
  const isSupported = state.value?.kind !== 'unsupported'
  const newest = useLive(isSupported ? kvUrl(datacenter, name, 'history&limit=1') : undefined)
  // One more than is shown, to tell what the last one changed.
  const versions = useRequest(
    isSupported ? name : undefined,
    async (signal) => (await kvAgent(datacenter).kv.history(name, { limit: limit + 1, signal })).value,
    [newest.value, newest.missing, limit],
  )
  if (state.value?.kind === 'unsupported') return <HistoryUnsupported reason={state.value.reason} />
  if (state.value === undefined) return <LiveValue live={state}>{() => null}</LiveValue>
  const isOff = state.value.kind === 'off'
  return (
    <LiveValue live={versions}>
      {(all) => (
        <>
          {isOff && <HistoryOff datacenter={datacenter} name={name} compact={all.length > 1} onChange={state.again} />}
          {!isOff && all.length === 0 && <Empty icon={History} title={texts.noVersions} />}
          {all.length > (isOff ? 1 : 0) && (
            <Versions
              {...{ datacenter, name, all, limit, mayWrite }}
              onMore={() => setLimit(limit + VERSIONS_STEP)}
              onRestored={versions.again}
            />
          )}
        </>
      )}
    </LiveValue>
  )
}

interface VersionsProps extends KvProps {
  /** Newest first. */
  all: KVVersion[]
  limit: number
  mayWrite: boolean
  onMore(): void
  onRestored(): void
}

/** The texts of two versions, with their flags and encoding only if these differ. A missing or deleted one is empty. */
function compared(...versions: (KVPair | KVVersion | null | undefined)[]): { before: string; after: string } {
  const drafts = versions.map((each) => (!each || ('Deleted' in each && each.Deleted) ? undefined : draftOf(each)))
  const [a, b] = drafts.map((draft) => `${draft?.flags ?? 0} ${draft?.binary ?? false}`)
  const [before, after] = drafts.map((draft) => (draft === undefined ? '' : a === b ? draft.text : textOf(draft)))
  return { before: before!, after: after! }
}

function Versions({ datacenter, name, all, limit, mayWrite, onMore, onRestored }: VersionsProps) {
  const texts = useHistoryTexts()
  const { bytes, size } = useTexts()
  const common = useCommonTexts()
  const [chosen, setChosen] = useState<{ from?: KVVersion; to?: KVVersion }>({})
  const earlier = (version: KVVersion) => all.find(({ ModifyIndex }) => ModifyIndex < version.ModifyIndex)
  const to = chosen.to ?? all[0]!
  const from = chosen.from ?? earlier(to)
  const choice = (side: 'from' | 'to'): Column<KVVersion> => ({
    id: side,
    header: texts[side],
    width: '4rem',
    narrowWidth: '3.25rem',
    show: 'always',
    cell: (version) => (
      <input
        type="radio"
        name={side}
        aria-label={texts.compare[side](version.ModifyIndex)}
        checked={version.ModifyIndex === { from, to }[side]?.ModifyIndex}
        onChange={() => setChosen({ ...chosen, [side]: version })}
      />
    ),
  })
  const restore = async (version: KVVersion) => {
    const current = (await kvAgent(datacenter).kv.get(name)).value
    const body = (
      <div class="stack">
        <p>{texts.restoreHelp}</p>
        <Diff label={texts.restoreChanges} {...compared(current, version)} />
      </div>
    )
    if (
      !(await confirm({ title: texts.restoreQuestion(version.ModifyIndex), body, datacenter, action: texts.restore }))
    )
      return
    if (!(await saveDraft(datacenter, name, draftOf(version), current))) throw new Error(texts.notRestored)
    toast(texts.versionRestored(version.ModifyIndex))
    setChosen({})
    onRestored()
  }
  const columns: (Column<KVVersion> | false)[] = [
    {
      id: 'Version',
      header: texts.version,
      cell: (version) => (
        <div class="cluster">
          <strong>{version.ModifyIndex}</strong>
          <Badge tone={version.Deleted ? 'critical' : 'neutral'}>
            {texts.changes[changeOf(version, earlier(version))]}
          </Badge>
          {version === all[0] && !version.Deleted && <Badge tone="accent">{texts.current}</Badge>}
        </div>
      ),
    },
    ...useChangeColumns(datacenter, all),
    {
      id: 'Size',
      header: size,
      width: '7rem',
      show: 'wide',
      cell: ({ Value, Deleted }) => !Deleted && bytes(Value.length),
    },
    choice('from'),
    choice('to'),
    mayWrite && {
      id: 'actions',
      header: common.actions,
      hideHeader: true,
      width: '6.5rem',
      align: 'end',
      cell: (version) =>
        version !== all[0] &&
        !version.Deleted && (
          <Button
            small
            label={texts.restoreVersion(version.ModifyIndex)}
            onClick={() => reporting(() => restore(version))}
          >
            {texts.restore}
          </Button>
        ),
    },
  ]
  const title = texts.difference(from?.ModifyIndex, to.ModifyIndex)
  return (
    <>
      <Card title={title} icon={GitCompare}>
        <div class="kv-comparison">
          <Diff key={title} label={title} {...compared(from, to)} />
        </div>
      </Card>
      <Table
        label={texts.versions}
        wrap
        rows={all.slice(0, limit)}
        keyOf={({ ModifyIndex }) => String(ModifyIndex)}
        columns={columns}
      />
      {all.length > limit && (
        <Actions>
          <Button onClick={onMore}>{texts.older}</Button>
        </Actions>
      )}
    </>
  )
}

function isSameValue(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at])
}

function changeOf(version: KVVersion, before: KVVersion | undefined) {
  if (version.Deleted) return 'deleted'
  if (version.CreateIndex === version.ModifyIndex) return 'created'
  if (before === undefined || !isSameValue(before.Value, version.Value)) return 'changed'
  if ((before.Session ?? '') !== (version.Session ?? '')) return version.Session ? 'locked' : 'released'
  return before.Flags === version.Flags ? 'rewritten' : 'flags'
}
