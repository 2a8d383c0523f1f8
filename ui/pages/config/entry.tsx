/** The editor of an existing config entry. A save only ever writes this entry, and only the version that was opened. */

import { FileQuestionMark, KeyRound } from 'lucide-preact'
import { useState } from 'preact/hooks'
import type { ConfigEntry } from '../../../src/api/index.ts'
import { agentOf, isForbidden, reasonOf } from '../../agent.ts'
import { Editor } from '../../components/editor.tsx'
import { Badge, Button, confirm, Empty, Notice, PageHeader, toast } from '../../components/kit/index.ts'
import { primaryOf } from '../../primary.ts'
import { linkTo, navigate } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { useDraft } from '../../saving/use-draft.ts'
import { syntaxError } from '../../values.ts'
import { lostWithEntry, usersOfEntry } from '../lookups.ts'
import { isSameEntry, targetOf, textOf } from './document.ts'
import { type EntryId, isKind, KINDS, writeAccess } from './kinds.ts'
import { PrimaryNotice, primaryConfig, useMayWrite } from './primary.tsx'
import { readEntry } from './read.ts'
import { ExistsNotice, entryLink, labelOf, ManagedNotice, ReadOnlyNotice, useEntry } from './shared.tsx'
import { problemsOf } from './status.ts'
import { useTexts } from './texts.ts'

interface EntryProps {
  datacenter: string
  id: EntryId
}

export function Entry({ datacenter, id }: EntryProps) {
  const texts = useTexts()
  const { kind, name } = id
  const list = linkTo(datacenter, ['config'])
  const access = writeAccess(id)
  const mayWrite = useMayWrite(access)
  const [isHidden, setHidden] = useState(kind === 'inline-certificate')
  const draft = useDraft<ConfigEntry, string>({
    id: `${datacenter} ${labelOf(id)}`,
    live: useEntry(datacenter, id),
    read: () => read(datacenter, id),
    draftOf: (stored) => (stored === null ? '' : textOf(stored)),
    textOf: (text) => text,
    fromText: (text) => text,
    write: async (text, base) => (await primaryConfig(datacenter)).set(text, { cas: base?.ModifyIndex ?? 0 }),
    remove: async (base) => (await primaryConfig(datacenter)).delete(kind, name, { cas: base.ModifyIndex }),
    onRemoved() {
      toast(texts.deleted(labelOf(id)))
      navigate(list, { saved: true })
    },
  })
  const target = draft.value === undefined ? id : targetOf(draft.value)
  const isThis = typeof target !== 'string' && isSameEntry(target, id)
  const affects = [...lostWithEntry(datacenter, draft.latest ?? draft.base), ...usersOfEntry(datacenter, id)]
  const effect = { reach: 'replicated', affects } as const
  // The servers find the entry whatever the case of its name, but apply it only to the service of exactly that name.
  const confirmSpelling = () => {
    const stored = draft.base?.Name
    if (typeof target === 'string' || !stored || stored === target.name) return true
    const question = { title: texts.respell(stored, target.name), body: texts.respellHelp(stored) }
    return confirm({ ...question, ...effect, action: texts.rename, danger: true })
  }
  const create = linkTo(datacenter, ['config', 'new'], { kind, name })
  return (
    <>
      <PageHeader
        title={name}
        crumbs={[{ label: texts.title, href: list }]}
        badges={<Badge>{kind}</Badge>}
        description={isKind(kind) && texts.kinds[kind]}
        actions={<Related datacenter={datacenter} id={id} />}
      />
      {isHidden && draft.base ? (
        <Empty
          icon={KeyRound}
          title={texts.hasKey}
          actions={<Button onClick={() => setHidden(false)}>{texts.show}</Button>}
        />
      ) : (
        <DraftForm
          draft={draft}
          mayWrite={mayWrite === true}
          invalid={!isThis}
          beforeSave={confirmSpelling}
          deleteQuestion={{ title: texts.deleteQuestion(labelOf(id)), body: texts.deleteHelp, ...effect }}
          missing={
            <Empty
              icon={FileQuestionMark}
              title={texts.missing}
              actions={
                mayWrite && (
                  <Button kind="primary" href={create}>
                    {texts.create}
                  </Button>
                )
              }
            />
          }
        >
          {(text) => (
            <>
              {mayWrite && <PrimaryNotice datacenter={datacenter} />}
              {mayWrite === false && <ReadOnlyNotice access={access} />}
              <ManagedNotice meta={draft.latest?.Meta} />
              {(draft.latest ? problemsOf(draft.latest) : []).map(({ Reason, Message }, at) => (
                <Notice key={at} tone="warning" title={Reason}>
                  {Message}
                </Notice>
              ))}
              <Editor label={texts.editor} text={text} language="json" readOnly={!mayWrite} onText={draft.edit} />
              {typeof target === 'string' && syntaxError('json', text) === undefined && (
                <Notice tone="warning">{texts.problems[target]}</Notice>
              )}
              {typeof target !== 'string' && !isThis && (
                <OtherEntry key={labelOf(target)} datacenter={datacenter} id={target} text={text} />
              )}
            </>
          )}
        </DraftForm>
      )}
    </>
  )
}

/** A token that is local to a secondary datacenter can still read the replicated copy. */
async function read(datacenter: string, id: EntryId): Promise<ConfigEntry | null> {
  try {
    return await readEntry(await primaryConfig(datacenter), id)
  } catch (error) {
    if (!isForbidden(error) || datacenter === (await primaryOf(datacenter))) throw error
    return readEntry(agentOf(datacenter).config, id)
  }
}

/** Links to the pages that show an entry's effect. */
function Related({ datacenter, id: { kind, name } }: EntryProps) {
  const texts = useTexts()
  if (kind === 'service-intentions')
    return <Button href={linkTo(datacenter, ['intentions'], { filter: name })}>{texts.intentions}</Button>
  if (!isKind(kind) || !KINDS[kind].isRouting) return null
  return <Button href={linkTo(datacenter, ['routing-config', name])}>{texts.routing}</Button>
}

/** Offers to create the entry that the text names after a change of `Kind` or `Name`. It never overwrites one. */
function OtherEntry({ datacenter, id, text }: EntryProps & { text: string }) {
  const texts = useTexts()
  const [outcome, setOutcome] = useState<'busy' | 'exists' | { error: unknown }>()
  const mayCreate = useMayWrite(writeAccess(id))
  const create = async () => {
    setOutcome('busy')
    try {
      if (!(await (await primaryConfig(datacenter)).set(text, { cas: 0 }))) return setOutcome('exists')
      toast(texts.created(labelOf(id)))
      navigate(entryLink(datacenter, id), { saved: true })
    } catch (error) {
      setOutcome({ error })
    }
  }
  return (
    <>
      <Notice
        tone="warning"
        title={texts.otherEntry(labelOf(id))}
        actions={
          mayCreate && (
            <Button small busy={outcome === 'busy'} onClick={create}>
              {texts.createOther}
            </Button>
          )
        }
      >
        {texts.otherEntryHelp}
      </Notice>
      {outcome === 'exists' && <ExistsNotice datacenter={datacenter} id={id} />}
      {typeof outcome === 'object' && <Notice tone="critical">{reasonOf(outcome.error)}</Notice>}
    </>
  )
}
