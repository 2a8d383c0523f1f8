/**
 * The editor of the objects whose draft is a JSON document (documents.ts): a form, with a JSON view of the same draft.
 */

import { Braces, TextCursorInput } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { Editor } from '../../components/editor.tsx'
import { Button, type Confirmation, confirm, Forbidden, Notice, useCommonTexts } from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermissionState } from '../../permissions.ts'
import { navigate } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { type Draft, useDraft } from '../../saving/use-draft.ts'
import {
  check,
  type Document,
  type DocumentKind,
  draftOf,
  otherFields,
  parse,
  requestOf,
  textOf,
  versionOf,
} from './documents.ts'
import { aclRead } from './links.ts'
import { type Kind, PATHS, type Stored, storeOf } from './store.ts'
import { useTexts } from './texts.ts'
import { confirmRename, effectOf, type Identity } from './users.ts'

interface DocumentOptions<S> {
  datacenter: string
  kind: DocumentKind
  /** Undefined to create one. */
  id: string | undefined
  /** Fields of a new object. */
  preset?: Document
  idOf(stored: S): string
  /** The URL of an object's page, or without an ID that of its list. */
  linkTo(id?: string): string
}

export function useDocument<S extends Stored>(options: DocumentOptions<S>): Draft<S, string> {
  const { datacenter, kind, id, preset, idOf, linkTo } = options
  const store = storeOf<S>(datacenter, kind)
  /** Only an auth method's ID is chosen by the user. */
  const idIn = (text: string) => id ?? (kind === 'auth-methods' ? String(parse(kind, text).Name ?? '') : '')
  return useDraft<S, string>({
    id: `${datacenter}/${kind}/${id}`,
    isNew: id === undefined,
    live: useLive(id === undefined ? undefined : aclRead(datacenter, [PATHS[kind], id])),
    read: async (text) => (idIn(text) === '' ? null : store.read(idIn(text))),
    draftOf: (stored) => draftOf(kind, stored, preset),
    textOf: (text) => text,
    fromText: (text) => textOf(parse(kind, text)),
    versionOf,
    write: (text, base) => store.write(idIn(text), requestOf(kind, text, base), base),
    remove: (base) => store.remove(id!, base),
    onSaved(stored) {
      if (stored !== null && idOf(stored) !== id) navigate(linkTo(idOf(stored)), { saved: true, replace: true })
    },
    onRemoved: () => navigate(linkTo(), { saved: true }),
  })
}

/** What the fields of a form get. */
export interface Fields<D> {
  value: D
  disabled: boolean
  /** A field that is set to undefined is removed. */
  set(changes: Partial<D>): void
}

interface DocumentFormProps<S, D> {
  datacenter: string
  kind: DocumentKind
  draft: Draft<S, string>
  /** For the question before a deletion. Without it, the object cannot be deleted. */
  name: string | undefined
  deleteWarning?: ComponentChildren
  /** Also without `acl:write`. */
  mayDelete?: boolean
  /** Whether saving takes something from the token in use. */
  locksOut?(before: D, after: D): boolean
  /** Absent if there is only the JSON view. */
  children?(fields: Fields<D>): ComponentChildren
}

export function DocumentForm<S extends object, D extends Document>(props: DocumentFormProps<S, D>) {
  const { datacenter, kind, draft, name, deleteWarning, locksOut, children } = props
  const texts = useTexts()
  const mayWrite = usePermissionState(datacenter, 'acl', 'write')
  const [wantsJson, setJson] = useState(false)
  if (draft.subject.isNew && mayWrite === false && !draft.isDirty) return <Forbidden reason='acl = "write"' />
  const { document, problem } = check(kind, draft.value ?? '{}', draft.base ?? null)
  const isJson = wantsJson || children === undefined || document === undefined
  const others = document === undefined ? [] : otherFields(kind, document)
  const stored: Identity = draft.base ?? {}
  const beforeSave = async () =>
    (kind !== 'roles' || (await confirmRename(datacenter, 'role', stored.Name, String(document?.Name ?? '')))) &&
    (!(draft.base && locksOut?.(JSON.parse(draftOf(kind, draft.base)), document as D)) || confirmLockout())
  return (
    <DraftForm
      {...{ draft, beforeSave }}
      mayWrite={mayWrite === true}
      mayDelete={props.mayDelete}
      invalid={problem !== undefined}
      deleteQuestion={name === undefined ? undefined : deleteQuestionOf(datacenter, kind, stored, name, deleteWarning)}
    >
      {(text) => (
        <>
          {children && (
            <div class="acl-view">
              <Button
                kind="ghost"
                small
                icon={isJson ? TextCursorInput : Braces}
                disabled={document === undefined}
                onClick={() => setJson(!isJson)}
              >
                {isJson ? texts.editForm : texts.editJson}
              </Button>
            </div>
          )}
          {isJson ? (
            <Editor label="JSON" language="json" text={text} readOnly={mayWrite !== true} onText={draft.edit} />
          ) : (
            children({
              value: document as D,
              disabled: mayWrite !== true,
              set: (changes) => draft.edit(textOf({ ...document, ...changes })),
            })
          )}
          {!isJson && others.length > 0 && <Notice>{texts.otherFields(others.join(', '))}</Notice>}
          {problem && (
            <Notice tone="warning">{texts.problems[problem.kind]('field' in problem ? problem.field : '')}</Notice>
          )}
        </>
      )}
    </DraftForm>
  )
}

/** @param warning what else the deletion affects */
export function deleteQuestionOf(
  datacenter: string,
  kind: Kind,
  object: Identity,
  name: string,
  warning: ComponentChildren,
): Confirmation {
  const body = (
    <div class="stack">
      {warning}
      <p>{useCommonTexts.current().irreversible}</p>
    </div>
  )
  return { title: useTexts.current().kinds[kind].remove(name), body, ...effectOf(datacenter, kind, object) }
}

export function confirmLockout(): Promise<boolean> {
  const texts = useTexts.current()
  return confirm({ title: texts.lockout, body: texts.lockoutHelp, action: texts.saveAnyway, danger: true })
}

/** Shown in the confirmation of a deletion. */
export function LockoutWarning() {
  const texts = useTexts()
  return (
    <Notice tone="warning" title={texts.lockout}>
      {texts.lockoutHelp}
    </Notice>
  )
}
