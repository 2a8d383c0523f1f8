/** The page of an auth method, with tabs for its details, its binding rules and its JSON editor. */

import { Plus } from 'lucide-preact'
import type { AclAuthMethod, AclBindingRule } from '../../../src/api/index.ts'
import {
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Facts,
  LiveValue,
  MoreFields,
  PageHeader,
  RowName,
  Table,
  Tabs,
  TagList,
} from '../../components/kit/index.ts'
import { type Live, useLive } from '../../live.ts'
import { useOwnToken } from '../../login/identity.ts'
import { usePermission } from '../../permissions.ts'
import { unshown } from '../../unshown.ts'
import { BindingRulePage } from './binding-rule.tsx'
import { DocumentForm, LockoutWarning, useDocument } from './document-form.tsx'
import { isConfigSecret } from './documents.ts'
import { aclLink, aclRead, isCreate, type ObjectProps } from './links.ts'
import { Secret } from './marks.tsx'
import { useTexts } from './texts.ts'

export function AuthMethodPage({ datacenter, id, rest: [tab, ruleId] }: ObjectProps) {
  const texts = useTexts()
  const own = texts.kinds['auth-methods']
  const live = useLive<AclAuthMethod>(id && aclRead(datacenter, ['auth-method', id]))
  const rules = useLive<AclBindingRule[]>(id && aclRead(datacenter, ['binding-rules'], { authmethod: id }))
  const crumbs = [{ label: own.title, href: aclLink(datacenter, 'auth-methods') }]
  if (id === undefined) {
    return (
      <>
        <PageHeader title={own.create} crumbs={crumbs} description={own.help} />
        <MethodEditor datacenter={datacenter} name={undefined} />
      </>
    )
  }
  if (tab === 'binding-rules' && ruleId)
    return (
      <BindingRulePage key={ruleId} datacenter={datacenter} method={id} id={isCreate(ruleId) ? undefined : ruleId} />
    )
  const current = tab === 'binding-rules' || tab === 'edit' ? tab : 'auth-method'
  const tabOf = (name: string, label: string) => ({
    label,
    href: aclLink(datacenter, 'auth-methods', id, name),
    current: current === name,
  })
  return (
    <>
      <PageHeader
        title={id}
        crumbs={crumbs}
        badges={live.value && <Badge>{live.value.Type}</Badge>}
        description={live.value?.Description}
      />
      <Tabs
        label={texts.authMethod}
        tabs={[
          tabOf('auth-method', texts.details),
          { ...tabOf('binding-rules', texts.kinds['binding-rules'].title), count: rules.value?.length },
          tabOf('edit', texts.editJson),
        ]}
      />
      {current === 'auth-method' && <LiveValue live={live}>{(method) => <Details method={method} />}</LiveValue>}
      {current === 'binding-rules' && <BindingRules datacenter={datacenter} method={id} live={rules} />}
      {current === 'edit' && <MethodEditor datacenter={datacenter} name={id} />}
    </>
  )
}

const SHOWN = ['Name', 'Type', 'Description', 'DisplayName', 'TokenLocality', 'MaxTokenTTL', 'Config']

function Details({ method }: { method: AclAuthMethod }) {
  const texts = useTexts()
  return (
    <>
      <Facts
        inline
        facts={[
          [texts.displayName, method.DisplayName],
          [texts.scope, method.TokenLocality === 'global' ? texts.global : texts.local],
          [texts.maxTtl, method.MaxTokenTTL ?? texts.unlimited],
        ]}
      />
      <MoreFields names={unshown(method, SHOWN)} />
      <Card title={texts.configuration}>
        <Facts facts={Object.entries(method.Config ?? {}).map(([name, value]) => [name, settingOf(name, value)])} />
      </Card>
    </>
  )
}

function settingOf(name: string, value: unknown) {
  if (value === '' || value === null) return undefined
  if (isConfigSecret(name))
    return <Secret secret={typeof value === 'object' ? JSON.stringify(value) : String(value)} what={name} />
  const lines = Array.isArray(value)
    ? value.map(String)
    : typeof value === 'object'
      ? Object.entries(value).map(([claim, attribute]) => `${claim} → ${attribute}`)
      : [String(value)]
  if (lines.some((line) => line.includes('\n'))) return <pre class="acl-snippet">{lines.join('\n').trim()}</pre>
  return typeof value === 'object' ? lines.length > 0 && <TagList tags={lines} /> : <code>{lines[0]}</code>
}

function MethodEditor({ datacenter, name }: { datacenter: string; name: string | undefined }) {
  const texts = useTexts()
  const linkTo = (id?: string) => aclLink(datacenter, 'auth-methods', ...(id ? [id, 'auth-method'] : []))
  const draft = useDocument<AclAuthMethod>({
    datacenter,
    kind: 'auth-methods',
    id: name,
    idOf: ({ Name }) => Name,
    linkTo,
  })
  const own = useOwnToken()
  return (
    <>
      {name !== undefined && <p class="quiet">{texts.configurationHelp}</p>}
      <DocumentForm
        {...{ datacenter, draft, name }}
        kind="auth-methods"
        deleteWarning={own?.AuthMethod !== undefined && own.AuthMethod === draft.latest?.Name && <LockoutWarning />}
      />
    </>
  )
}

function BindingRules({
  datacenter,
  method,
  live,
}: {
  datacenter: string
  method: string
  live: Live<AclBindingRule[]>
}) {
  const texts = useTexts()
  const own = texts.kinds['binding-rules']
  const linkTo = (id: string) => aclLink(datacenter, 'auth-methods', method, 'binding-rules', id)
  const create = usePermission(datacenter, 'acl', 'write') && (
    <Button icon={Plus} href={linkTo('create')}>
      {own.create}
    </Button>
  )
  const columns: Column<AclBindingRule>[] = [
    {
      id: 'Name',
      header: texts.name,
      cell: ({ ID, BindName, BindVars, Description }) => (
        <RowName href={linkTo(ID)} detail={Description}>
          {BindName + (BindVars?.Name ? ` (${BindVars.Name})` : '')}
        </RowName>
      ),
    },
    { id: 'Type', header: texts.bindType, cell: ({ BindType }) => texts.bindTypes[BindType] ?? BindType },
    {
      id: 'Selector',
      header: texts.selector,
      cell: ({ Selector }) => (Selector ? <code>{Selector}</code> : texts.everyone),
    },
  ]
  return (
    <LiveValue live={live}>
      {(rows) =>
        rows.length === 0 ? (
          <Empty title={own.none} live={live} actions={create}>
            {own.help}
          </Empty>
        ) : (
          <Card flush title={own.title} description={own.help} actions={create}>
            <Table wrap label={own.title} {...{ rows, columns }} keyOf={({ ID }) => ID} />
          </Card>
        )
      }
    </LiveValue>
  )
}
