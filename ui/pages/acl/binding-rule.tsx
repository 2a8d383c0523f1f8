/** The form of a binding rule. */
import type { AclBindingRule } from '../../../src/api/index.ts'
import { Card, ComboField, PageHeader, SelectField, TextField } from '../../components/kit/index.ts'
import { DocumentForm, type Fields, useDocument } from './document-form.tsx'
import type { Document } from './documents.ts'
import { TemplateFields, useNamed, useTemplates } from './grants.tsx'
import { aclLink } from './links.ts'
import { useTexts } from './texts.ts'

type RuleDocument = Document & Partial<AclBindingRule>
type BindType = AclBindingRule['BindType']

/** @param id undefined to create one */
export function BindingRulePage({
  datacenter,
  method,
  id,
}: {
  datacenter: string
  method: string
  id: string | undefined
}) {
  const texts = useTexts()
  const linkTo = (ruleId?: string) =>
    aclLink(datacenter, 'auth-methods', method, 'binding-rules', ...(ruleId ? [ruleId] : []))
  const draft = useDocument<AclBindingRule>({
    datacenter,
    kind: 'binding-rules',
    id,
    preset: { AuthMethod: method },
    idOf: ({ ID }) => ID,
    linkTo,
  })
  const name = draft.latest?.BindName
  const crumbs = [
    { label: texts.kinds['auth-methods'].title, href: aclLink(datacenter, 'auth-methods') },
    { label: method, href: linkTo() },
  ]
  return (
    <>
      <PageHeader title={name ?? id ?? texts.kinds['binding-rules'].create} crumbs={crumbs} />
      <DocumentForm<AclBindingRule, RuleDocument> {...{ datacenter, draft, name }} kind="binding-rules">
        {(fields) => <RuleFields {...fields} datacenter={datacenter} />}
      </DocumentForm>
    </>
  )
}

function RuleFields({ datacenter, value, set, disabled }: Fields<RuleDocument> & { datacenter: string }) {
  const texts = useTexts()
  const { Description = '', Selector = '', BindType = '' as BindType, BindName = '', BindVars } = value
  const named = { role: useNamed(datacenter, 'roles').options, policy: useNamed(datacenter, 'policies').options }
  const templates = useTemplates(datacenter)
  const types = new Set([...(Object.keys(texts.bindTypes) as BindType[]), BindType])
  return (
    <Card>
      <TextField
        label={texts.description}
        value={Description}
        readOnly={disabled}
        onChange={(text) => set({ Description: text })}
      />
      <TextField
        mono
        label={texts.selector}
        help={texts.selectorHelp}
        value={Selector}
        readOnly={disabled}
        onChange={(text) => set({ Selector: text })}
      />
      <div class="form-row">
        <SelectField
          label={texts.bindType}
          value={BindType}
          options={[...types].map((type) => ({ value: type, label: texts.bindTypes[type] ?? type }))}
          disabled={disabled}
          onChange={(type) =>
            set({ BindType: type, BindName: type === 'templated-policy' ? 'builtin/service' : '', BindVars: undefined })
          }
        />
        {BindType === 'templated-policy' ? (
          <TemplateFields
            {...{ templates, disabled }}
            name={BindName}
            variable={BindVars?.Name}
            onChange={(name, Name) => set({ BindName: name, BindVars: Name ? { ...BindVars, Name } : undefined })}
          />
        ) : (
          <ComboField
            label={texts.name}
            help={texts.bindHelp}
            options={BindType === 'role' || BindType === 'policy' ? named[BindType] : []}
            value={BindName}
            disabled={disabled}
            onChange={(name) => set({ BindName: name })}
          />
        )}
      </div>
    </Card>
  )
}
