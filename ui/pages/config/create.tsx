/** Creates a config entry from the template of its kind: `config/new`, optionally with `?kind=` and `?name=`. */
import type { ConfigEntry, ConfigKind } from '../../../src/api/index.ts'
import { Editor } from '../../components/editor.tsx'
import { ComboField, confirm, PageHeader, SelectField, toast, useCommonTexts } from '../../components/kit/index.ts'
import { linkTo, navigate } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { useDraft } from '../../saving/use-draft.ts'
import { fieldIn, nameIn, targetOf, textOf, withName } from './document.ts'
import { type EntryId, isKind, KIND_NAMES, KINDS, templateOf, writeAccess } from './kinds.ts'
import { PrimaryNotice, primaryConfig, useMayWrite, useServiceNames } from './primary.tsx'
import { readEntry } from './read.ts'
import { ExistsNotice, entryLink, labelOf, ReadOnlyNotice } from './shared.tsx'
import { useTexts } from './texts.ts'

const WRITABLE = KIND_NAMES.filter((kind) => KINDS[kind].resource !== undefined)

const templateText = (kind: ConfigKind, name: string) => JSON.stringify(templateOf(kind, name), null, 2)

export function NewEntry({ datacenter, query }: { datacenter: string; query: URLSearchParams }) {
  const texts = useTexts()
  const common = useCommonTexts()
  const services = useServiceNames(datacenter)
  const initial = templateText(
    WRITABLE.find((each) => each === query.get('kind')) ?? 'service-defaults',
    query.get('name') ?? '',
  )
  // Saving is only possible while the text names an entry.
  const idIn = (text: string) => targetOf(text) as EntryId
  const draft = useDraft<ConfigEntry, string>({
    id: datacenter,
    isNew: true,
    read: async (text) => readEntry(await primaryConfig(datacenter), idIn(text)),
    draftOf: (stored) => (stored === null ? initial : textOf(stored)),
    textOf: (text) => text,
    write: async (text) => (await primaryConfig(datacenter)).set(text, { cas: 0 }),
    onSaved(_, text) {
      toast(texts.created(labelOf(idIn(text))))
      navigate(entryLink(datacenter, idIn(text)), { saved: true })
    },
  })
  const text = draft.value ?? initial
  const target = targetOf(text)
  const access = typeof target === 'string' ? undefined : writeAccess(target)
  const mayWrite = useMayWrite(access)
  const typedKind = fieldIn(text, 'kind')
  const kind = isKind(typedKind) ? typedKind : undefined
  const name = nameIn(text)
  const onlyName = kind && KINDS[kind].onlyName
  const chooseKind = async (next: ConfigKind | '') => {
    if (next === '') return
    const isTemplate = kind !== undefined && text === templateText(kind, name ?? '')
    const isAgreed =
      isTemplate || (await confirm({ title: texts.replaceText(next), action: texts.replace, reach: 'browser' }))
    // An edit also resets the select if the user declined.
    draft.edit(isAgreed ? templateText(next, onlyName ? '' : (name ?? '')) : text)
  }
  return (
    <>
      <PageHeader title={texts.create} crumbs={[{ label: texts.title, href: linkTo(datacenter, ['config']) }]} />
      <DraftForm draft={draft} mayWrite invalid={mayWrite !== true} saveLabel={common.create}>
        {() => (
          <>
            {draft.conflict && typeof target !== 'string' && <ExistsNotice datacenter={datacenter} id={target} />}
            <PrimaryNotice datacenter={datacenter} />
            <div class="form-row">
              <SelectField
                label={common.kind}
                help={kind && texts.kinds[kind]}
                value={kind ?? ''}
                options={[...(kind ? [] : ['' as const]), ...WRITABLE].map((value) => ({ value, label: value }))}
                onChange={chooseKind}
              />
              <ComboField
                label={common.name}
                help={onlyName && texts.onlyName}
                disabled={name === undefined || onlyName !== undefined}
                options={services.map((value) => ({ value }))}
                value={onlyName ?? name ?? ''}
                onChange={(next) => draft.edit(withName(text, next))}
              />
            </div>
            <Editor label={texts.editor} text={text} language="json" onText={draft.edit} />
            {typeof target === 'string' && <p class="field-help">{texts.problems[target]}</p>}
            {mayWrite === false && <ReadOnlyNotice access={access} />}
          </>
        )}
      </DraftForm>
    </>
  )
}
