/** A key: its editor, its details and lock, and its history. */

import { FileQuestionMark, Info, Lock, Timer } from 'lucide-preact'
import { useContext, useState } from 'preact/hooks'
import type { KVPair } from '../../../src/api/index.ts'
import {
  Badge,
  Button,
  Card,
  Copy,
  Empty,
  Facts,
  PageHeader,
  RelativeTime,
  RouteContext,
  Tabs,
  useCommonTexts,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { navigate } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { useDraft } from '../../saving/use-draft.ts'
import { Callers, callersTab } from '../callers/index.tsx'
import { linkToEntry, linkToKey } from '../kv-links.ts'
import { kvAgent } from './agent.ts'
import { CopyNotice, ReplicationBadge, useReplications } from './copies.tsx'
import { deleteQuestion, offerUndo } from './deletion.tsx'
import { draftOf, fromText, type KeyDraft, textOf } from './draft.ts'
import { baseName, crumbsOf, type KvProps } from './frame.tsx'
import { KeyHistory } from './history.tsx'
import { isInvalid, KeyFields, saveDraft } from './key-form.tsx'
import { LockCard } from './lock.tsx'
import { isFolder, parentOf } from './paths.ts'
import { kvUrl, useHistoryState } from './requests.ts'
import { useTexts } from './texts.ts'
import { TreeActions } from './tree-actions.tsx'

export function KeyPage({ datacenter, name }: KvProps) {
  const texts = useTexts()
  const common = useCommonTexts()
  const { query } = useContext(RouteContext)
  const isHistoryTab = query.get('tab') === 'history'
  const isCallersTab = query.get('tab') === 'callers'
  const [isCreating, setCreating] = useState(false)
  const { covering, copyOf } = useReplications(datacenter)
  const mayWrite = usePermission(datacenter, 'key', 'write', name) && !copyOf(name)
  const history = useHistoryState(datacenter, name)
  const draft = useDraft<KVPair, KeyDraft>({
    // Leaving the tab discards the draft, as the warning before it says.
    id: String(isHistoryTab || isCallersTab),
    live: useLive(kvUrl(datacenter, name)),
    draftOf,
    textOf,
    fromText,
    isNeverHidden: true,
    read: async () => (await kvAgent(datacenter).kv.get(name)).value,
    write: (value, base) => saveDraft(datacenter, name, value, base),
    remove: (base) => kvAgent(datacenter).kv.delete(name, { cas: base.ModifyIndex }),
    onRemoved(base) {
      offerUndo(datacenter, name, [base])
      navigate(linkToKey(datacenter, parentOf(name)), { saved: true })
    },
  })
  const pair = draft.latest

  const historyLink = linkToEntry(datacenter, name, { tab: 'history' })
  const missing = (
    <Empty
      icon={FileQuestionMark}
      title={texts.noSuchKey}
      actions={
        <>
          {mayWrite && <Button onClick={() => setCreating(true)}>{texts.createIt}</Button>}
          {history.value?.kind === 'on' && <Button href={historyLink}>{texts.showHistory}</Button>}
        </>
      }
    >
      {common.missingHelp}
    </Empty>
  )
  const badges = (
    <>
      {pair?.Session && (
        <Badge tone="warning" icon={Lock}>
          {texts.locked}
        </Badge>
      )}
      {pair?.ExpiresAt && <Badge icon={Timer}>{texts.expiring}</Badge>}
      <ReplicationBadge replication={covering(name)} />
    </>
  )
  return (
    <>
      <PageHeader
        title={baseName(name)}
        crumbs={crumbsOf(datacenter, name)}
        badges={badges}
        actions={pair && !isFolder(name) && <TreeActions datacenter={datacenter} name={name} mayWrite={mayWrite} />}
      />
      <Tabs
        label={texts.key}
        tabs={[
          { label: texts.edit, href: linkToEntry(datacenter, name), current: !isHistoryTab && !isCallersTab },
          { label: texts.history, href: historyLink, current: isHistoryTab },
          callersTab(linkToEntry(datacenter, name, { tab: 'callers' }), isCallersTab),
        ]}
      />
      {!isCallersTab && (
        <CopyNotice
          datacenter={datacenter}
          replication={covering(name)}
          linkIn={(other) => linkToEntry(other, name, { tab: query.get('tab') ?? undefined })}
        />
      )}
      {isCallersTab ? (
        <Callers datacenter={datacenter} of={{ key: name }} />
      ) : isHistoryTab ? (
        <KeyHistory datacenter={datacenter} name={name} state={history} mayWrite={mayWrite} />
      ) : (
        <div class={pair ? 'columns-aside kv-key' : undefined}>
          <DraftForm
            draft={draft}
            mayWrite={mayWrite}
            invalid={isInvalid(draft.value)}
            deleteQuestion={draft.base ? deleteQuestion(draft.base) : undefined}
            missing={isCreating && mayWrite ? 'form' : missing}
          >
            {(value) => (
              <KeyFields
                name={name}
                draft={value}
                expires={Boolean(pair?.ExpiresAt)}
                mayExpire={history.value?.kind !== 'unsupported'}
                readOnly={!mayWrite && !draft.isDirty}
                onEdit={(changes) => draft.edit({ ...value, ...changes })}
              />
            )}
          </DraftForm>
          {pair && (
            <div class="stack">
              {pair.Session && <LockCard datacenter={datacenter} session={pair.Session} />}
              <Details pair={pair} />
            </div>
          )}
        </div>
      )}
    </>
  )
}

function Details({ pair }: { pair: KVPair }) {
  const texts = useTexts()
  return (
    <Card title={texts.details} icon={Info}>
      <Facts
        facts={[
          [texts.key, <Copy key="key" text={pair.Key} what={texts.keyName} />],
          [texts.size, texts.bytes(pair.Value.length)],
          [texts.expires, pair.ExpiresAt && <RelativeTime time={pair.ExpiresAt} />],
          [texts.modifyIndex, pair.ModifyIndex],
          [texts.createIndex, pair.CreateIndex],
          [texts.lockIndex, pair.LockIndex || undefined],
        ]}
      />
    </Card>
  )
}
