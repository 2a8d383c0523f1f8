/** The form that creates or edits one intention. Source and destination identify it, so an edit cannot change them. */
import type { ComponentChildren } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { Intention } from '../../../src/api/index.ts'
import { agentOf, isForbidden } from '../../agent.ts'
import {
  Button,
  Card,
  confirm,
  Empty,
  Facts,
  LiveValue,
  Notice,
  TagList,
  toast,
  useCommonTexts,
} from '../../components/kit/index.ts'
import type { Live } from '../../live.ts'
import { linkTo, navigate, type Route } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { useDraft } from '../../saving/use-draft.ts'
import { intentionAccess, PrimaryNotice, primaryConfig, useMayWrite } from '../config/primary.tsx'
import { ManagedNotice } from '../config/shared.tsx'
import { commit, readRule } from './change.ts'
import { type Draft, draftOf, problemsOf, ruleOfDraft } from './draft.ts'
import { PairFields, RuleFields } from './fields.tsx'
import { AccessBadge, jwtLabel, nameLabel, originLabel, PermissionList, pairLabel } from './labels.tsx'
import { useIntentions } from './list.tsx'
import { accessOf, findById, idOf, type Pair, pairOf, parseId, precedenceOf, type Rule, ruleOf } from './model.ts'
import { removeIntention } from './remove.tsx'
import { useTexts } from './texts.ts'

/** The ID in the URL of a new intention. */
export const CREATE = 'create'

interface FormProps {
  route: Route
  id: string
  /** The path of the list that the form belongs to. */
  listPath: readonly string[]
  /** Preset for a new intention. */
  destination?: string | undefined
  header(title: string): ComponentChildren
}

export function IntentionForm(props: FormProps) {
  const { route, id, header } = props
  const texts = useTexts()
  const common = useCommonTexts()
  const live = useIntentions(route.datacenter)
  // A UUID is resolved once, so that the draft outlives the intention.
  const resolved = useRef<{ id: string; pair: Pair } | undefined>(undefined)
  const found = parseId(id) === undefined ? findById(live.value ?? [], id) : undefined
  if (found !== undefined && resolved.current?.id !== id) resolved.current = { id, pair: pairOf(found) }
  const pair = parseId(id) ?? (resolved.current?.id === id ? resolved.current.pair : undefined)
  return (
    <>
      {header(id === CREATE ? texts.create : pair ? pairLabel(pair) : id)}
      {id === CREATE || pair !== undefined ? (
        <Editor key={`${route.datacenter} ${id}`} {...props} live={live} opened={pair} />
      ) : (
        <LiveValue live={live}>
          {() => (
            <Empty live={live} title={common.missing}>
              {common.missingHelp}
            </Empty>
          )}
        </LiveValue>
      )}
    </>
  )
}

interface Stored {
  pair: Pair
  rule: Rule
}

interface Values {
  pair: Pair
  fields: Draft
}

function Editor(props: FormProps & { live: Live<Intention[]>; opened: Pair | undefined }) {
  const { route, live, opened, listPath } = props
  const { datacenter, query } = route
  const texts = useTexts()
  const common = useCommonTexts()
  const isNew = opened === undefined
  const all = live.value ?? []
  const toList = () => navigate(linkTo(datacenter, listPath), { saved: true })
  const initial = opened ?? {
    source: query.get('source') ?? '',
    peer: '',
    group: '',
    destination: query.get('destination') ?? props.destination ?? '',
  }
  const draft = useDraft<Stored, Values>({
    id: `${datacenter} ${props.id}`,
    isNew,
    ...(!isNew && { live }),
    read: ({ pair }) => read(datacenter, pair),
    draftOf: (stored) => ({ pair: stored?.pair ?? initial, fields: draftOf(stored?.rule) }),
    textOf: ({ pair, fields }) =>
      JSON.stringify({ ...(isNew && { Intention: pairLabel(pair) }), ...ruleOfDraft(fields) }, null, 2),
    async write({ pair, fields }, base) {
      const refusal = await commit(await primaryConfig(datacenter), {
        pair,
        seen: base?.rule,
        next: ruleOfDraft(fields),
      })
      if (refusal?.kind === 'spelling') throw new Error(texts.spelling(pairLabel(refusal.stored)))
      return refusal === undefined
    },
    onSaved(_, { pair }) {
      if (!isNew) return
      toast(texts.created(pairLabel(pair)))
      toList()
    },
  })
  const pair = draft.value?.pair ?? initial
  const allowed = useMayWrite(intentionAccess(pair.destination))
  const listed = findById(all, idOf(pair))
  const exists = isNew && !draft.isBusy && !draft.isSaved && (listed !== undefined || draft.conflict !== undefined)

  // Problems are shown from the first attempt to save.
  const [attempts, setAttempts] = useState(0)
  const problems = draft.value && problemsOf(pair, draft.value.fields)
  const errorOf = (field: string) => (attempts > 0 && problems?.[field] ? texts.problems[problems[field]] : undefined)
  useLayoutEffect(() => {
    if (attempts > 0) document.querySelector<HTMLElement>('main :is([aria-invalid=true], [data-invalid])')?.focus()
  }, [attempts])
  const beforeSave = ({ fields }: Values) => {
    if (Object.keys(problems ?? {}).length === 0) return confirmReplacement(draft.latest?.rule, ruleOfDraft(fields))
    setAttempts(attempts + 1)
    return false
  }

  const remove = async () => {
    if (await removeIntention(datacenter, pair, draft.base!.rule, all)) toList()
  }
  const isReadOnly = !isNew && allowed !== true && !draft.isDirty
  return (
    <DraftForm
      draft={draft}
      mayWrite={isNew || allowed === true}
      invalid={exists || (allowed === false && pair.destination !== '')}
      saveLabel={isNew ? common.create : undefined}
      beforeSave={beforeSave}
      actions={
        allowed &&
        draft.base &&
        !isNew && (
          <div class="actions-end intention-delete">
            <Button kind="danger" disabled={draft.isBusy} onClick={remove}>
              {common.delete}
            </Button>
          </div>
        )
      }
    >
      {({ fields }) => (
        <>
          <PrimaryNotice datacenter={datacenter} />
          <ManagedNotice meta={all.find((each) => each.DestinationName === pair.destination)?.Meta} />
          {isNew ? (
            <PairFields {...{ datacenter, pair, errorOf }} onChange={(next) => draft.edit({ pair: next, fields })} />
          ) : (
            <Summary datacenter={datacenter} pair={pair} listed={listed} />
          )}
          {exists && (
            <Notice
              tone="critical"
              title={texts.exists}
              actions={
                <Button small href={linkTo(datacenter, [...listPath, idOf(pair)])}>
                  {texts.openExisting}
                </Button>
              }
            >
              {pairLabel(pair)} {listed && <AccessBadge access={accessOf(listed)} />}
            </Notice>
          )}
          {allowed === false && pair.destination !== '' && (
            <Notice tone={isNew ? 'warning' : 'info'} title={texts.readOnly(nameLabel(pair.destination))}>
              {texts.readOnlyHelp}
            </Notice>
          )}
          {isReadOnly ? (
            <RuleView rule={ruleOfDraft(fields)} />
          ) : (
            <RuleFields
              {...{ datacenter, pair, errorOf }}
              draft={fields}
              onChange={(next) => draft.edit({ pair, fields: next })}
            />
          )}
          {isNew && pair.source !== '' && pair.destination !== '' && (
            <p class="field-help">{texts.precedenceHelp(precedenceOf(pair))}</p>
          )}
        </>
      )}
    </DraftForm>
  )
}

async function read(datacenter: string, pair: Pair): Promise<Stored | null> {
  try {
    const rule = await readRule(await primaryConfig(datacenter), pair)
    return rule ? { pair, rule } : null
  } catch (error) {
    if (!isForbidden(error)) throw error
    // Reading the source's intentions is enough to see an intention, though not its destination's entry.
    const found = findById((await agentOf(datacenter).intention.list()).value, idOf(pair))
    if (found === undefined) throw error
    return { pair, rule: ruleOf(found) }
  }
}

/** Allow and deny take the place of all L7 rules, which nothing else keeps. */
function confirmReplacement(stored: Rule | undefined, next: Rule): Promise<boolean> | true {
  if (stored?.Permissions === undefined || next.Action === undefined) return true
  const texts = useTexts.current()
  return confirm({
    title: texts.replaceRules(stored.Permissions.length, texts.accesses[next.Action]),
    body: (
      <>
        <p>{texts.replaceRulesHelp}</p>
        <PermissionList permissions={stored.Permissions} />
      </>
    ),
    action: texts.replace,
    danger: true,
    reach: 'replicated',
  })
}

function Summary({ datacenter, pair, listed }: { datacenter: string; pair: Pair; listed: Intention | undefined }) {
  const texts = useTexts()
  const serviceLink = (name: string) =>
    name === '*' ? nameLabel(name) : <a href={linkTo(datacenter, ['services', name])}>{name}</a>
  const origin = originLabel(pair)
  const meta = Object.entries(listed?.Meta ?? {}).map((each) => each.join('='))
  return (
    <Facts
      inline
      facts={[
        [texts.source, origin === '' ? serviceLink(pair.source) : nameLabel(pair.source)],
        [texts.origin, origin || texts.local],
        [texts.destination, serviceLink(pair.destination)],
        [texts.precedence, listed?.Precedence ?? precedenceOf(pair)],
        ['JWT', jwtLabel(listed?.JWT)],
        [useCommonTexts().meta, meta.length > 0 && <TagList tags={meta} />],
        ['ID', listed?.ID && <code>{listed.ID}</code>],
        [
          texts.entry,
          <a href={linkTo(datacenter, ['config', 'service-intentions', pair.destination])}>service-intentions</a>,
        ],
      ]}
    />
  )
}

function RuleView({ rule }: { rule: Rule }) {
  const texts = useTexts()
  const common = useCommonTexts()
  return (
    <Card>
      <Facts
        facts={[
          [texts.action, <AccessBadge access={accessOf(rule)} />],
          [texts.rules, rule.Permissions && <PermissionList permissions={rule.Permissions} />],
          [common.description, rule.Description],
        ]}
      />
    </Card>
  )
}
