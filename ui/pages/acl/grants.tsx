/** The fields that tokens and roles share: policies, roles, identities and templated policies. */
import { Plus, Trash2 } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { AclRole, AclTemplate } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import {
  Button,
  Card,
  ComboField,
  Notice,
  Picker,
  type PickerOption,
  SelectField,
  TextField,
} from '../../components/kit/index.ts'
import { useDatacenters } from '../../datacenters.ts'
import { useLive } from '../../live.ts'
import { usePreference } from '../../session.ts'
import type { Fields } from './document-form.tsx'
import type { GrantsDocument } from './documents.ts'
import { aclRead, linksTo, MANAGEMENT_POLICY_ID } from './links.ts'
import { useTexts } from './texts.ts'

/** A policy or a role. */
type Named = Pick<AclRole, 'ID' | 'Name' | 'Description' | 'Policies'>

export function useNamed(datacenter: string, kind: 'policies' | 'roles'): { all: Named[]; options: PickerOption[] } {
  const { value } = useLive<Named[]>(aclRead(datacenter, [kind]))
  return useMemo(() => {
    const all = value ?? []
    return { all, options: all.map(({ Name, Description }) => ({ value: Name, detail: Description })) }
  }, [value])
}

export function useDatacenterOptions(): PickerOption[] {
  return useDatacenters().map((value) => ({ value }))
}

export function useTemplates(datacenter: string): AclTemplate[] {
  const [templates, setTemplates] = useState<AclTemplate[]>([])
  const token = usePreference('token')
  useEffect(() => {
    // They are the same for every token. Without them, existing entries are still shown and saved.
    agentOf(datacenter)
      .acl.templatedPolicies.list()
      .then(
        (found) => setTemplates(Object.values(found)),
        () => {},
      )
  }, [datacenter, token])
  return templates
}

interface GrantsProps extends Fields<GrantsDocument> {
  datacenter: string
  /** Only tokens have roles. */
  withRoles?: boolean
}

export function Grants({ datacenter, withRoles, value, set, disabled }: GrantsProps) {
  const texts = useTexts()
  const policies = useNamed(datacenter, 'policies')
  const roles = useNamed(datacenter, 'roles')
  const datacenters = useDatacenterOptions()
  const templates = useTemplates(datacenter)
  const { Policies = [], Roles = [], ServiceIdentities = [], NodeIdentities = [], TemplatedPolicies = [] } = value
  const dc = `?dc=${encodeURIComponent(datacenter)}`
  // The catalog may be large, so it is read only for rows that can use it.
  const services = useLive<object>(
    !disabled && ServiceIdentities.length > 0 ? `/v1/catalog/services${dc}` : undefined,
  ).value
  const nodes = useLive<{ Node: string }[]>(
    !disabled && NodeIdentities.length > 0 ? `/v1/catalog/nodes${dc}` : undefined,
  ).value
  const serviceOptions = useMemo(() => Object.keys(services ?? {}).map((name) => ({ value: name })), [services])
  const nodeOptions = useMemo(() => (nodes ?? []).map(({ Node }) => ({ value: Node })), [nodes])
  const isManagement =
    policies.all.some(({ ID, Name }) => ID === MANAGEMENT_POLICY_ID && Policies.includes(Name)) ||
    roles.all.some((role) => Roles.includes(role.Name) && linksTo(role.Policies, MANAGEMENT_POLICY_ID))
  const scope = (selected: string[] | undefined, change: (changes: { Datacenters?: string[] }) => void) => (
    <Picker
      custom
      label={texts.datacenters}
      placeholder={selected?.length ? undefined : texts.allDatacenters}
      options={datacenters}
      selected={selected ?? []}
      disabled={disabled}
      onChange={(names) => change({ Datacenters: names.length > 0 ? names : undefined })}
    />
  )
  const links = (key: 'Policies' | 'Roles', label: string, options: PickerOption[]) => (
    <Picker
      {...{ label, options, disabled }}
      placeholder={disabled ? undefined : texts.pick}
      selected={value[key] ?? []}
      onChange={(names) => set({ [key]: names })}
    />
  )
  return (
    <Card title={texts.access}>
      <div class="columns">
        {links('Policies', texts.kinds.policies.title, policies.options)}
        {withRoles && links('Roles', texts.kinds.roles.title, roles.options)}
      </div>
      {isManagement && <Notice tone="warning">{texts.grantsEverything}</Notice>}
      <Rows
        {...{ title: texts.serviceIdentities, help: texts.serviceIdentitiesHelp, add: texts.addService, disabled }}
        rows={ServiceIdentities}
        blank={{ ServiceName: '' }}
        nameOf={(row) => row.ServiceName}
        onChange={(rows) => set({ ServiceIdentities: rows })}
      >
        {(row, change) => (
          <>
            <ComboField
              label={texts.service}
              options={serviceOptions}
              value={row.ServiceName}
              disabled={disabled}
              onChange={(ServiceName) => change({ ServiceName })}
            />
            {(!value.Local || row.Datacenters !== undefined) && scope(row.Datacenters, change)}
          </>
        )}
      </Rows>
      <Rows
        {...{ title: texts.nodeIdentities, help: texts.nodeIdentitiesHelp, add: texts.addNode, disabled }}
        rows={NodeIdentities}
        blank={{ NodeName: '', Datacenter: datacenter }}
        nameOf={(row) => row.NodeName}
        onChange={(rows) => set({ NodeIdentities: rows })}
      >
        {(row, change) => (
          <>
            <ComboField
              label={texts.node}
              options={nodeOptions}
              value={row.NodeName}
              disabled={disabled}
              onChange={(NodeName) => change({ NodeName })}
            />
            <ComboField
              label={texts.datacenter}
              options={datacenters}
              value={row.Datacenter ?? ''}
              disabled={disabled}
              onChange={(Datacenter) => change({ Datacenter })}
            />
          </>
        )}
      </Rows>
      <Rows
        {...{ title: texts.templates, help: texts.templatesHelp, add: texts.addTemplate, disabled }}
        rows={TemplatedPolicies}
        blank={{ TemplateName: 'builtin/service' }}
        nameOf={(row) => row.TemplateName}
        onChange={(rows) => set({ TemplatedPolicies: rows })}
      >
        {(row, change) => (
          <>
            <TemplateFields
              {...{ templates, disabled }}
              name={row.TemplateName}
              variable={row.TemplateVariables?.Name}
              onChange={(TemplateName, Name) =>
                change({ TemplateName, TemplateVariables: Name ? { ...row.TemplateVariables, Name } : undefined })
              }
            />
            {(!value.Local || row.Datacenters !== undefined) && scope(row.Datacenters, change)}
          </>
        )}
      </Rows>
    </Card>
  )
}

interface TemplateFieldsProps {
  templates: readonly AclTemplate[]
  name: string
  variable: string | undefined
  disabled: boolean
  onChange(name: string, variable: string | undefined): void
}

export function TemplateFields({ templates, name, variable, disabled, onChange }: TemplateFieldsProps) {
  const texts = useTexts()
  const find = (wanted: string) => templates.find(({ TemplateName }) => TemplateName === wanted)
  const hasVariable = (wanted: string) => find(wanted)?.Schema !== ''
  const names = new Set([...templates.map(({ TemplateName }) => TemplateName), name])
  return (
    <>
      <SelectField
        label={texts.template}
        help={find(name)?.Description}
        value={name}
        options={[...names].map((value) => ({ value, label: value }))}
        disabled={disabled}
        onChange={(next) => onChange(next, hasVariable(next) ? variable : undefined)}
      />
      {(hasVariable(name) || variable) && (
        <TextField
          label={texts.variable}
          trims
          value={variable ?? ''}
          disabled={disabled}
          onChange={(next) => onChange(name, next)}
        />
      )}
    </>
  )
}

interface RowsProps<T> {
  title: string
  help: string
  add: string
  rows: readonly T[]
  blank: NoInfer<T>
  disabled: boolean
  nameOf(row: T): string
  onChange(rows: T[]): void
  children(row: T, change: (changes: Partial<T>) => void): ComponentChildren
}

/** A list of entries that each have a few fields. */
function Rows<T>({ title, help, add, rows, blank, disabled, nameOf, onChange, children }: RowsProps<T>) {
  const texts = useTexts()
  const group = useRef<HTMLFieldSetElement>(null)
  if (disabled && rows.length === 0) return null
  const remove = (at: number) => {
    group.current?.querySelector<HTMLElement>(':scope > button')?.focus()
    onChange(rows.toSpliced(at, 1))
  }
  return (
    <fieldset class="form-field acl-rows" ref={group}>
      <legend>{title}</legend>
      <p class="field-help">{help}</p>
      {rows.map((row, at) => (
        <div class="acl-row" key={at}>
          <div class="form-row">{children(row, (changes) => onChange(rows.with(at, { ...row, ...changes })))}</div>
          {!disabled && (
            <Button kind="ghost" icon={Trash2} label={texts.removeRow(nameOf(row))} onClick={() => remove(at)} />
          )}
        </div>
      ))}
      {!disabled && (
        <Button small icon={Plus} onClick={() => onChange([...rows, blank])}>
          {add}
        </Button>
      )}
    </fieldset>
  )
}
