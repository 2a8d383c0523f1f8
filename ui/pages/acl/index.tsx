/** ACL pages: tokens, policies, roles and auth methods. Policies have a rules editor, and the others a JSON editor. */
import type { ComponentChildren } from 'preact'
import type { AclPolicy, AclRole, AclTemplatedPolicy, AclToken } from '../../../src/api/index.ts'
import { agentOf } from '../../agent.ts'
import { Document } from '../../components/document.tsx'
import { LiveValue } from '../../components/live-value.tsx'
import { Search } from '../../components/search.tsx'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { linkTo, navigate, type Route } from '../../router.ts'
import { settings } from '../../settings.ts'
import { useTexts } from '../../texts/index.ts'
import { PolicyForm } from './policy-form.tsx'

const TABS = ['tokens', 'policies', 'roles', 'auth-methods'] as const
type Tab = (typeof TABS)[number]

interface Listed {
  id: string
  title: string
  quiet: string
}

interface Kind {
  /** API paths of the list and of a single item. */
  list: string
  one: string
  listed(row: never): Listed
  template: object
}

const templates = (uses: AclTemplatedPolicy[] = []) =>
  uses.map(
    ({ TemplateName, TemplateVariables }) =>
      TemplateName + (TemplateVariables?.Name ? ` (${TemplateVariables.Name})` : ''),
  )

const KINDS: Readonly<Record<Tab, Kind>> = {
  tokens: {
    list: '/v1/acl/tokens',
    one: '/v1/acl/token/',
    listed: ({ AccessorID, Description, Policies, Roles, TemplatedPolicies }: AclToken) => ({
      id: AccessorID,
      title: Description || AccessorID,
      quiet: [...[...(Policies ?? []), ...(Roles ?? [])].map(({ Name }) => Name), ...templates(TemplatedPolicies)].join(
        ', ',
      ),
    }),
    template: {
      Description: '',
      Policies: [{ Name: '' }],
      Roles: [],
      ServiceIdentities: [],
      NodeIdentities: [],
      TemplatedPolicies: [],
      Local: false,
    },
  },
  policies: {
    list: '/v1/acl/policies',
    one: '/v1/acl/policy/',
    listed: ({ ID, Name, Description }: AclPolicy) => ({ id: ID, title: Name, quiet: Description }),
    template: { Name: '', Description: '', Rules: '' },
  },
  roles: {
    list: '/v1/acl/roles',
    one: '/v1/acl/role/',
    listed: ({ ID, Name, Description, TemplatedPolicies }: AclRole) => ({
      id: ID,
      title: Name,
      quiet: [Description, ...templates(TemplatedPolicies)].filter(Boolean).join(', '),
    }),
    template: {
      Name: '',
      Description: '',
      Policies: [{ Name: '' }],
      ServiceIdentities: [],
      NodeIdentities: [],
      TemplatedPolicies: [],
    },
  },
  'auth-methods': {
    list: '/v1/acl/auth-methods',
    one: '/v1/acl/auth-method/',
    listed: ({ Name, Type, Description }: { Name: string; Type: string; Description: string }) => ({
      id: Name,
      title: Name,
      quiet: `${Type} ${Description ?? ''}`,
    }),
    template: { Name: '', Type: 'jwt', Description: '', Config: {} },
  },
}

/** `acls/tokens`, `acls/tokens/ID` and `acls/tokens/new`, as in Consul's UI. */
export default function Acl({ route }: { route: Route }) {
  const texts = useTexts()
  const [, given, id] = route.path
  const sort = TABS.find((each) => each === given) ?? 'tokens'
  const mayRead = usePermission(route.datacenter, 'acl', 'read')
  const mayWrite = usePermission(route.datacenter, 'acl', 'write')
  if (!settings.acl) return <Frame route={route}>{<p class="quiet">{texts.acl.off}</p>}</Frame>
  if (!mayRead) return <Frame route={route}>{<p class="notice warning">{texts.acl.denied}</p>}</Frame>
  return (
    <Frame route={route} sort={sort}>
      {id ? (
        <One key={`${sort}/${id}`} route={route} sort={sort} id={id} mayWrite={mayWrite} />
      ) : (
        <List key={sort} route={route} sort={sort} mayWrite={mayWrite} />
      )}
    </Frame>
  )
}

function Frame({ route, sort, children }: { route: Route; sort?: Tab; children: ComponentChildren }) {
  const texts = useTexts()
  return (
    <>
      <h1>{texts.nav.acl}</h1>
      {sort === undefined ? null : (
        <nav class="tools" aria-label={texts.nav.acl}>
          {TABS.map((each) => (
            <a
              key={each}
              href={linkTo(route.datacenter, ['acls', each])}
              aria-current={each === sort ? 'page' : undefined}
            >
              {texts.acl[each]}
            </a>
          ))}
        </nav>
      )}
      {children}
    </>
  )
}

function List({ route, sort, mayWrite }: { route: Route; sort: Tab; mayWrite: boolean }) {
  const texts = useTexts()
  const { list, listed } = KINDS[sort]
  const live = useLive<never[]>(`${list}?dc=${encodeURIComponent(route.datacenter)}`)
  const filter = (route.query.get('filter') ?? '').toLowerCase()
  return (
    <>
      <div class="tools">
        <Search value={route.query.get('filter') ?? ''} help={texts.common.name} />
        {mayWrite ? (
          <a class="button primary" href={linkTo(route.datacenter, ['acls', sort, 'new'])}>
            {texts.common.create}
          </a>
        ) : null}
      </div>
      <LiveValue live={live}>
        {(rows) => {
          const found = rows
            .map(listed)
            .filter(({ id, title, quiet }) => `${id} ${title} ${quiet}`.toLowerCase().includes(filter))
          if (found.length === 0)
            return <p class="quiet">{rows.length === 0 ? texts.common.nothing : texts.common.noMatch}</p>
          return (
            <ul class="plain">
              {found.map(({ id, title, quiet }) => (
                <li key={id}>
                  <a href={linkTo(route.datacenter, ['acls', sort, id])}>{title}</a> <span class="quiet">{quiet}</span>
                </li>
              ))}
            </ul>
          )
        }}
      </LiveValue>
    </>
  )
}

function One({ route, sort, id, mayWrite }: { route: Route; sort: Tab; id: string; mayWrite: boolean }) {
  const { one, template } = KINDS[sort]
  const isNew = id === 'new'
  const live = useLive<object>(
    isNew ? undefined : `${one}${encodeURIComponent(id)}?dc=${encodeURIComponent(route.datacenter)}`,
  )
  const api = apiFor(route.datacenter, sort)
  const list = linkTo(route.datacenter, ['acls', sort])
  const save = async (next: object) => {
    if (!isNew) {
      await api.update(id, next as never)
      return
    }
    const created = KINDS[sort].listed((await api.create(next as never)) as never)
    navigate(linkTo(route.datacenter, ['acls', sort, created.id]), { saved: true })
  }
  const remove = async () => {
    await api.delete(id)
    navigate(list, { saved: true })
  }
  const form = (value: object) =>
    sort === 'policies' ? (
      <PolicyForm value={value as AclPolicy} mayWrite={mayWrite} save={save} remove={isNew ? undefined : remove} />
    ) : (
      <Document label={sort} value={value} mayWrite={mayWrite} save={save} remove={isNew ? undefined : remove} />
    )
  return isNew ? form(template) : <LiveValue live={live}>{form}</LiveValue>
}

function apiFor(datacenter: string, sort: Tab) {
  const { tokens, policies, roles, authMethods } = agentOf(datacenter).acl
  return { tokens, policies, roles, 'auth-methods': authMethods }[sort] as {
    create(request: never): Promise<unknown>
    update(id: string, request: never): Promise<unknown>
    delete(id: string): Promise<void>
  }
}
