/** The part of the intention form that edits the ordered L7 rules. */
import { ArrowDown, ArrowUp, KeyRound, Plus, Trash2, X } from 'lucide-preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { Badge, Button, Checkbox, MoreFields, Picker, SelectField, TextField } from '../../components/kit/index.ts'
import { useMatchTexts } from '../mesh/conditions.tsx'
import {
  canIgnoreCase,
  HEADER_MATCHES,
  type HeaderDraft,
  METHODS,
  moved,
  NEW_HEADER,
  newPermission,
  PATH_MATCHES,
  type PermissionDraft,
  unshownOfPermission,
} from './draft.ts'
import { jwtLabel } from './labels.tsx'
import { useTexts } from './texts.ts'

interface RulesProps {
  rules: readonly PermissionDraft[]
  onChange(rules: readonly PermissionDraft[]): void
  /** @param field as in `Problems` */
  errorOf(field: string): string | undefined
}

export function Rules({ rules, onChange, errorOf }: RulesProps) {
  const texts = useTexts()
  const root = useRef<HTMLFieldSetElement>(null)
  // Moving or removing an element drops the focus, so each change names the control that gets it next.
  const focusNext = useRef('')
  useLayoutEffect(() => {
    if (focusNext.current !== '') root.current?.querySelector<HTMLElement>(focusNext.current)?.focus()
    focusNext.current = ''
  })
  const change = (next: readonly PermissionDraft[], focus: string) => {
    focusNext.current = focus
    onChange(next)
  }
  const within = ({ key }: PermissionDraft, selector: string) => `[data-rule="${key}"] ${selector}`
  const move = (at: number, by: 1 | -1) => {
    const isAtEnd = at + by === 0 || at + by === rules.length - 1
    change(moved(rules, at, by), within(rules[at]!, `[data-move="${isAtEnd ? -by : by}"]`))
  }
  const add = () => {
    const rule = newPermission(rules)
    change([...rules, rule], within(rule, 'select'))
  }
  return (
    <fieldset class="form-field intention-rules" ref={root}>
      <legend>{texts.rules}</legend>
      <p class="field-help">{texts.rulesHelp}</p>
      {rules.map((rule, at) => (
        <fieldset key={rule.key} class="card" data-rule={rule.key} aria-label={texts.rule(at + 1)}>
          <div class="card-header">
            <div class="cluster">
              <strong>{texts.rule(at + 1)}</strong>
              {jwtLabel(rule.others.JWT) && (
                <Badge icon={KeyRound} title={texts.jwtHelp}>
                  {jwtLabel(rule.others.JWT)}
                </Badge>
              )}
            </div>
            <div class="actions">
              {([-1, 1] as const).map((by) => (
                <Button
                  key={by}
                  kind="ghost"
                  small
                  icon={by < 0 ? ArrowUp : ArrowDown}
                  label={(by < 0 ? texts.moveUp : texts.moveDown)(at + 1)}
                  data-move={by}
                  disabled={rules[at + by] === undefined}
                  onClick={() => move(at, by)}
                />
              ))}
              <Button
                kind="ghost"
                small
                icon={Trash2}
                label={texts.removeRule(at + 1)}
                onClick={() => change(rules.toSpliced(at, 1), '[data-add-rule]')}
              />
            </div>
          </div>
          <RuleFields
            rule={rule}
            errorOf={(field) => errorOf(`${rule.key}${field}`)}
            onChange={(fields, focus) =>
              change(rules.with(at, { ...rule, ...fields }), focus ? within(rule, focus) : '')
            }
          />
        </fieldset>
      ))}
      <div>
        <Button icon={Plus} data-add-rule onClick={add}>
          {texts.addRule}
        </Button>
      </div>
    </fieldset>
  )
}

interface RuleFieldsProps {
  rule: PermissionDraft
  errorOf(suffix: string): string | undefined
  /** @param focus selects the control to focus */
  onChange(fields: Partial<PermissionDraft>, focus?: string): void
}

function RuleFields({ rule, errorOf, onChange }: RuleFieldsProps) {
  const texts = useTexts()
  const { headers } = rule
  return (
    <div class="card-body">
      <div class="form-row">
        <SelectField
          label={texts.action}
          value={rule.action}
          options={(['allow', 'deny'] as const).map((value) => ({ value, label: texts.accesses[value] }))}
          onChange={(action) => onChange({ action })}
        />
        <SelectField
          label={texts.pathMatch}
          value={rule.pathMatch}
          error={errorOf('')}
          options={[...PATH_MATCHES, '' as const].map((value) => ({ value, label: texts.pathMatches[value] }))}
          onChange={(pathMatch) => onChange({ pathMatch })}
        />
        {rule.pathMatch !== '' && (
          <TextField
            label={texts.path}
            trims
            mono
            value={rule.path}
            error={errorOf('.path')}
            onChange={(path) => onChange({ path })}
          />
        )}
      </div>
      <Picker
        label={texts.methods}
        placeholder={rule.methods.length === 0 ? texts.allMethods : texts.addMethod}
        options={METHODS.map((value) => ({ value }))}
        selected={rule.methods}
        onChange={(methods) => onChange({ methods })}
      />
      {headers.map((header, at) => (
        <fieldset key={at} class="intention-header" data-header={at} aria-label={texts.header(at + 1)}>
          <HeaderFields
            header={header}
            errorOf={(field) => errorOf(`.${at}.${field}`)}
            onChange={(fields) => onChange({ headers: headers.with(at, { ...header, ...fields }) })}
          />
          <Button
            kind="ghost"
            icon={X}
            label={texts.removeHeader(at + 1)}
            onClick={() => onChange({ headers: headers.toSpliced(at, 1) }, '[data-add-header]')}
          />
        </fieldset>
      ))}
      <Button
        small
        icon={Plus}
        data-add-header
        onClick={() => onChange({ headers: [...headers, NEW_HEADER] }, `[data-header="${headers.length}"] input`)}
      >
        {texts.addHeader}
      </Button>
      <MoreFields names={unshownOfPermission(rule)} />
    </div>
  )
}

interface HeaderFieldsProps {
  header: HeaderDraft
  errorOf(field: 'name' | 'value'): string | undefined
  onChange(fields: Partial<HeaderDraft>): void
}

function HeaderFields({ header, errorOf, onChange }: HeaderFieldsProps) {
  const texts = useTexts()
  const { operators, inverted } = useMatchTexts()
  const conditions = HEADER_MATCHES.flatMap((match) => [
    { value: match, label: operators[match], fields: { match, invert: false } },
    { value: `!${match}`, label: inverted[match], fields: { match, invert: true } },
  ])
  return (
    <div class="form-row">
      <TextField
        label={texts.headerName}
        trims
        mono
        value={header.name}
        error={errorOf('name')}
        onChange={(name) => onChange({ name })}
      />
      <SelectField
        label={texts.headerMatch}
        value={`${header.invert ? '!' : ''}${header.match}`}
        options={conditions}
        onChange={(chosen) => onChange(conditions.find(({ value }) => value === chosen)!.fields)}
      />
      {header.match !== 'Present' && (
        <TextField
          label={texts.headerValue}
          mono
          value={header.value}
          error={errorOf('value')}
          onChange={(value) => onChange({ value })}
        />
      )}
      {canIgnoreCase(header.match) && (
        <Checkbox
          label={texts.ignoreCase}
          checked={header.ignoreCase}
          onChange={(ignoreCase) => onChange({ ignoreCase })}
        />
      )}
    </div>
  )
}
