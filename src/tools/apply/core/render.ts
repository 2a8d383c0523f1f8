/**
 * Shows a plan to people and to programs. Neither form has a secret, or a character that a terminal would interpret.
 */
import { bytesFromText } from '../../../base/text/text.ts'
import { counted, escapeText, showKey } from '../../../cli/kv/display.ts'
import { valueLines } from '../../../cli/kv/value-diff.ts'
import type { Paint } from '../../../cli/paint.ts'
import { hclText } from './hcl-text.ts'
import { type Change, type Definition, hasPrefix, type Item, type Key, subjectOf, titleOf } from './items.ts'
import { type Plan, type PlanOptions, takeovers } from './plan.ts'
import type { Problem } from './problems.ts'
import { withoutSecrets } from './secrets.ts'

export interface View {
  plan: Plan
  options: PlanOptions
}

const NEWLINE = 0x0a
/** Longer lists are complete only in JSON. */
const LISTED_MAX = 20

function linesOf({ before, after }: Change, view: View): string[] {
  if ((before ?? after)!.kind === 'key') return keyLines(before as Key | undefined, after as Key | undefined, view)
  const [old, next] = [before, after] as (Definition | undefined)[]
  const textOf = ({ fields }: Definition) => bytesFromText(hclText(fields))
  return hunks(old && textOf(withoutSecrets(old)), next && textOf(withoutSecrets(next, old)))
}

function keyLines(before: Key | undefined, after: Key | undefined, view: View): string[] {
  const { id, name } = (before ?? after)!
  const flags = after && after.flags !== (before?.flags ?? 0n) ? [`Flags: ${before?.flags ?? 0} -> ${after.flags}`] : []
  if (before && after && Buffer.compare(before.value, after.value) === 0) return flags
  if (hasPrefix(name, view.plan.secretPrefixes)) return flags.concat('The value is secret.')
  if (view.plan.foreign?.has(id))
    return flags.concat('The value is not shown, because a set that the token cannot read may keep it secret.')
  if (view.plan.untracked?.has(id))
    return flags.concat('The value is not shown, because its file may be kept out of Git.')
  return flags.concat(hunks(before?.value, after?.value))
}

/** A final newline is shown, as an empty line, only if one side lacks it. */
function hunks(before: Uint8Array | undefined, after: Uint8Array | undefined): string[] {
  const isLines = (value?: Uint8Array) => value === undefined || (value.at(-1) === NEWLINE && !value.includes(0))
  if (!isLines(before) || !isLines(after)) return valueLines(before, after)
  return valueLines(before?.subarray(0, -1), after?.subarray(0, -1))
}

export function countsOf({ plan, options }: View) {
  const count = (action: Change['action']) => plan.changes.filter((change) => change.action === action).length
  return {
    Create: count('create'),
    Update: count('update'),
    Delete: count('delete'),
    Adopt: options.adopt ? plan.unowned.length : 0,
    Forget: options.forget ? plan.leftOver.length : 0,
    Unchanged: plan.unchanged,
  }
}

export const referenceTo = ({ kind, name }: Item) => ({ Kind: kind, Name: name })

export function planJson(view: View) {
  const { changes, unowned, leftOver } = view.plan
  return {
    Changes: changes.map((change) => ({
      Action: change.action,
      ...referenceTo(subjectOf(change)),
      File: change.after?.source?.file,
      Diff: linesOf(change, view),
    })),
    Counts: countsOf(view),
    Spared: view.plan.spared.map(({ item, reason }) => ({ ...referenceTo(item), Reason: reason })),
    Transient: view.plan.transient?.effects ?? [],
    NewSecrets: view.plan.unrecordedSecrets,
    Unowned: unowned.map(referenceTo),
    LeftOver: leftOver.map(referenceTo),
  }
}

const MARKS = { create: 'passing', update: 'warning', delete: 'critical' } as const

export function planText(view: View, paint: Paint): string {
  const { plan, options } = view
  const colour = (line: string) => {
    if (line.startsWith('+')) return paint('passing', line)
    return line.startsWith('-') ? paint('critical', line) : line
  }
  const blocks = plan.changes.map((change) => {
    const heading = `${paint(MARKS[change.action], change.action)} ${titleOf(subjectOf(change))}`
    return [heading, ...linesOf(change, view).map(colour)].join('\n')
  })
  const section = (heading: string, lines: readonly string[]) => {
    if (lines.length > 0) blocks.push([heading, ...shortened(lines).map((line) => `  ${line}`)].join('\n'))
  }
  const list = (heading: string, items: readonly Item[]) => section(heading, items.map(titleOf))
  if (options.adopt) list('These exist, and become part of the set:', plan.unowned)
  else list('These exist and are not part of the set. Changing them needs -adopt:', takeovers(plan).map(subjectOf))
  if (options.forget) list('These stay in the cluster, and leave the set:', plan.leftOver)
  else list('These are no longer in the files. They stay unless you pass -prune:', plan.leftOver)
  const spared = plan.spared.map(({ item, reason }) => `${titleOf(item)}: ${escapeText(reason)}`)
  section('These have no file here. They stay unless you pass -prune with -prune-ignored:', spared)
  section('These prefixes become secret in every export and diff:', plan.unrecordedSecrets.map(showKey))
  if (plan.transient !== undefined) {
    const claim = plan.transient.isProven ? 'No order of the writes can keep' : 'No order was found that keeps'
    section(`${claim} access as it is before or after the run. In between:`, plan.transient.effects.map(escapeText))
  }
  return [...blocks, summaryOf(view)].join('\n\n')
}

function summaryOf(view: View): string {
  const { Create, Update, Delete, Adopt, Forget, Unchanged } = countsOf(view)
  const counts = [`${Create} to create`, `${Update} to update`, `${Delete} to delete`]
  if (Adopt > 0) counts.push(`${Adopt} to adopt`)
  if (Forget > 0) counts.push(`${Forget} to forget`)
  const isIdle = Create + Update + Delete + Adopt + Forget === 0
  const summary = isIdle ? `No changes: ${Unchanged} up to date.` : `${counts.join(', ')}, ${Unchanged} up to date.`
  const matching = view.options.adopt ? 0 : view.plan.unowned.length - takeovers(view.plan).length
  if (matching === 0) return summary
  return `${summary}\nNot yet part of the set: ${counted(matching, 'object')}. To change or prune them later, apply once with -adopt.`
}

export function shortened(lines: readonly string[]): string[] {
  const more = lines.length - LISTED_MAX
  return more > 1 ? [...lines.slice(0, LISTED_MAX), `... and ${more} more`] : [...lines]
}

const DONE = { create: 'Created', update: 'Updated', delete: 'Deleted' } as const

export function batchText(batch: readonly Change[]): string {
  if (batch.length === 1) return `${DONE[batch[0]!.action]} ${titleOf(subjectOf(batch[0]!))}`
  const [first, last] = [batch[0]!, batch.at(-1)!].map((change) => titleOf(subjectOf(change)))
  return `Changed ${batch.length} keys in one transaction, from ${first} to ${last}`
}

export function problemText({ file, line, message }: Problem): string {
  const place = file === undefined ? '' : `${file}${line === undefined ? '' : `:${line}`}: `
  return escapeText(place + message)
}
