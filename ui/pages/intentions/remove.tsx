/** Deletes an intention, after showing what decides once it is gone. */
import type { ComponentChildren } from 'preact'
import type { Intention } from '../../../src/api/index.ts'
import { reasonOf } from '../../agent.ts'
import { confirm, Facts, toast, useCommonTexts } from '../../components/kit/index.ts'
import { Diff } from '../../saving/diff.tsx'
import { primaryConfig } from '../config/primary.tsx'
import { commit } from './change.ts'
import { AccessBadge, PermissionList, pairLabel } from './labels.tsx'
import { accessOf, fallbackOf, type Pair, pairOf, type Rule, ruleOf } from './model.ts'
import { useTexts } from './texts.ts'

/**
 * @param shown the rule on screen. If the stored one differs, the user is asked again, with a diff.
 * @returns whether it was deleted. Errors are shown.
 */
export async function removeIntention(
  datacenter: string,
  pair: Pair,
  shown: Rule,
  all: readonly Intention[],
): Promise<boolean> {
  const texts = useTexts.current()
  const ask = (title: string, body: ComponentChildren) =>
    confirm({ title, body, action: useCommonTexts.current().delete, danger: true, datacenter, reach: 'replicated' })
  if (!(await ask(texts.deleteQuestion(pairLabel(pair)), <Outcome rule={shown} fallback={fallbackOf(all, pair)} />)))
    return false
  let seen: Rule | undefined = ruleOf(shown)
  let droppable: string[] = []
  try {
    for (;;) {
      const refusal = await commit(await primaryConfig(datacenter), { pair, seen, next: undefined }, droppable)
      if (refusal?.kind === 'conflict') {
        const [before, after] = [seen, refusal.current].map((rule) => JSON.stringify(rule, null, 2))
        if (!(await ask(texts.changed, <Diff before={before!} after={after!} />))) return false
        seen = refusal.current
      } else if (refusal?.kind === 'entry-fields') {
        if (!(await ask(texts.lastSource(pair.destination), texts.lastSourceHelp(refusal.fields.join(', ')))))
          return false
        droppable = [...droppable, ...refusal.fields]
      } else break
    }
  } catch (error) {
    toast(reasonOf(error), { tone: 'critical' })
    return false
  }
  toast(texts.deleted(pairLabel(pair)))
  return true
}

function Outcome({ rule, fallback }: { rule: Rule; fallback: Intention | undefined }) {
  const texts = useTexts()
  const now = rule.Permissions?.length ? (
    <PermissionList permissions={rule.Permissions} />
  ) : (
    <AccessBadge access={accessOf(rule)} />
  )
  const afterwards = fallback && (
    <>
      <AccessBadge access={accessOf(fallback)} /> {pairLabel(pairOf(fallback))}
    </>
  )
  return (
    <Facts
      facts={[
        [texts.now, now],
        [texts.afterwards, afterwards ?? texts.byDefault],
      ]}
    />
  )
}
