/** The lists of tokens, policies, roles and auth methods. Their query parameters are those of Consul's UI. */
import { Plus, SearchCheck } from 'lucide-preact'
import type { ComponentChildren } from 'preact'
import { useMemo } from 'preact/hooks'
import type { AclAuthMethodListed, AclPolicyListed, AclRole, AclTokenListed } from '../../../src/api/index.ts'
import {
  Badge,
  Button,
  type Column,
  Empty,
  Filter,
  type FilterOption,
  LiveValue,
  NoMatch,
  PageHeader,
  RelativeTime,
  RowName,
  SearchBox,
  SortMenu,
  Table,
  TagList,
  Toolbar,
  useQuery,
  useQueryList,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { usePermission } from '../../permissions.ts'
import { useTokenAccess } from './delegation.ts'
import { useIssuing } from './issuing.tsx'
import { aclLink, aclRead, isBuiltin, type KINDS, linksTo, MANAGEMENT_POLICY_ID, tokenName } from './links.ts'
import { grantsOf, type Holder, ManagementBadge, TokenBadges, useHasPolicy } from './marks.tsx'
import { useTexts } from './texts.ts'

interface ListProps<T> {
  datacenter: string
  kind: (typeof KINDS)[number]
  columns: readonly Column<T>[]
  keyOf(row: T): string
  /** What the search looks in. Never a secret: the search text is in the URL. */
  wordsOf(row: T): readonly (string | undefined)[]
  /** The values of `?kind=`, and those that a row has. The function must be stable, or the rows are filtered again. */
  kinds?: { options: readonly FilterOption[]; of(row: T): readonly (string | false)[] }
  defaultSort?: string
  /** More controls of the toolbar, and more buttons of the header. */
  tools?: ComponentChildren
  actions?: ComponentChildren
}

function List<T>({
  datacenter,
  kind,
  columns,
  keyOf,
  wordsOf,
  kinds,
  defaultSort = 'Name:asc',
  tools,
  actions,
}: ListProps<T>) {
  const texts = useTexts()
  const own = texts.kinds[kind]
  const live = useLive<T[]>(aclRead(datacenter, [kind]))
  const mayWrite = usePermission(datacenter, 'acl', 'write')
  const search = useQuery('filter').trim().toLowerCase()
  const wanted = useQueryList('kind')
  const rows = useMemo(
    () =>
      (live.value ?? []).filter(
        (row) =>
          (kinds === undefined || wanted.length === 0 || kinds.of(row).some((each) => each && wanted.includes(each))) &&
          (search === '' || wordsOf(row).some((word) => word?.toLowerCase().includes(search))),
      ),
    [live.value, search, wanted, kinds?.of],
  )
  const create = mayWrite && (
    <Button kind="primary" icon={Plus} href={aclLink(datacenter, kind, 'create')}>
      {own.create}
    </Button>
  )
  return (
    <>
      <PageHeader
        title={own.title}
        actions={
          <>
            {actions}
            {create}
          </>
        }
      />
      <LiveValue live={live}>
        {(all) =>
          all.length === 0 ? (
            <Empty live={live} title={own.none}>
              {own.help}
            </Empty>
          ) : (
            <>
              <Toolbar count={[rows.length, all.length]}>
                <SearchBox placeholder={own.search} />
                {kinds && <Filter name="kind" label={texts.type} options={kinds.options} />}
                {tools}
              </Toolbar>
              <Table tall label={own.title} {...{ rows, columns, keyOf, defaultSort }} empty={<NoMatch />} />
            </>
          )
        }
      </LiveValue>
    </>
  )
}

function accessColumn(): Column<Holder> {
  return { id: 'Access', header: useTexts.current().access, cell: (row) => <TagList tags={grantsOf(row)} max={3} /> }
}

export function Tokens({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const isManagement = useHasPolicy(datacenter)
  const { roles } = useTokenAccess(datacenter)
  const [dialog, openDialog] = useIssuing(datacenter)
  const kindsOf = useMemo(
    () => (row: AclTokenListed) => [row.Local ? 'local' : 'global', isManagement(row) && 'global-management'],
    [isManagement],
  )
  const columns: Column<AclTokenListed>[] = [
    {
      id: 'Name',
      header: texts.description,
      sortBy: tokenName,
      cell: (row) => (
        <RowName
          href={aclLink(datacenter, 'tokens', row.AccessorID)}
          badges={<TokenBadges accessor={row.AccessorID} isManagement={isManagement(row)} />}
          detail={<span class="mono">{row.AccessorID}</span>}
        >
          {tokenName(row)}
        </RowName>
      ),
    },
    { ...accessColumn(), width: '24%' },
    {
      id: 'Scope',
      header: texts.scope,
      show: 'wide',
      width: '80px',
      cell: (row) => (row.Local ? texts.local : texts.global),
    },
    {
      id: 'ExpirationTime',
      header: texts.expires,
      show: 'wide',
      width: '120px',
      sortBy: (row) => (row.ExpirationTime ? Date.parse(row.ExpirationTime) : Number.MAX_VALUE),
      cell: (row) =>
        row.ExpirationTime ? <RelativeTime time={row.ExpirationTime} /> : <span class="quiet">{texts.never}</span>,
    },
    {
      id: 'CreateTime',
      header: texts.created,
      show: 'wide',
      width: '130px',
      sortBy: (row) => Date.parse(row.CreateTime),
      cell: (row) => <RelativeTime time={row.CreateTime} />,
    },
  ]
  const options = [
    { value: 'global-management', label: texts.management },
    { value: 'global', label: texts.global },
    { value: 'local', label: texts.local },
  ]
  const orders = [
    { value: 'CreateTime:desc', label: texts.newest },
    { value: 'CreateTime:asc', label: texts.oldest },
    { value: 'ExpirationTime:asc', label: texts.expires },
    { value: 'Name:asc', label: texts.description },
  ]
  return (
    <List
      {...{ datacenter, columns }}
      kind="tokens"
      keyOf={(row) => row.AccessorID}
      wordsOf={(row) => [row.AccessorID, row.Description, row.AuthMethod, ...grantsOf(row)]}
      kinds={{ options, of: kindsOf }}
      defaultSort="CreateTime:desc"
      tools={<SortMenu options={orders} />}
      actions={
        <>
          <Button icon={SearchCheck} href={aclLink(datacenter, 'explain')}>
            {texts.explain}
          </Button>
          {roles.length > 0 && (
            <Button kind="primary" icon={Plus} onClick={() => openDialog({ kind: 'create', roles })}>
              {texts.kinds.tokens.create}
            </Button>
          )}
          {dialog}
        </>
      }
    />
  )
}

const policyKinds = ({ ID }: AclPolicyListed) => [ID === MANAGEMENT_POLICY_ID ? 'global-management' : 'standard']

export function Policies({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const columns: Column<AclPolicyListed>[] = [
    {
      id: 'Name',
      header: texts.name,
      sortBy: (row) => row.Name,
      cell: ({ ID, Name, Description }) => (
        <RowName
          href={aclLink(datacenter, 'policies', ID)}
          badges={ID === MANAGEMENT_POLICY_ID ? <ManagementBadge /> : isBuiltin(ID) && <Badge>{texts.builtin}</Badge>}
          detail={Description}
        >
          {Name}
        </RowName>
      ),
    },
    {
      id: 'Datacenters',
      header: texts.datacenters,
      width: '25%',
      cell: ({ Datacenters }) =>
        Datacenters?.length ? (
          <TagList tags={Datacenters} max={3} />
        ) : (
          <span class="quiet">{texts.allDatacenters}</span>
        ),
    },
  ]
  const options = [
    { value: 'global-management', label: texts.management },
    { value: 'standard', label: texts.standard },
  ]
  return (
    <List
      {...{ datacenter, columns }}
      kind="policies"
      keyOf={(row) => row.ID}
      wordsOf={(row) => [row.ID, row.Name, row.Description, ...(row.Datacenters ?? [])]}
      kinds={{ options, of: policyKinds }}
    />
  )
}

export function Roles({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const columns: Column<AclRole>[] = [
    {
      id: 'Name',
      header: texts.name,
      sortBy: (row) => row.Name,
      cell: ({ ID, Name, Description, Policies }) => (
        <RowName
          href={aclLink(datacenter, 'roles', ID)}
          badges={linksTo(Policies, MANAGEMENT_POLICY_ID) && <ManagementBadge />}
          detail={Description}
        >
          {Name}
        </RowName>
      ),
    },
    accessColumn(),
  ]
  const wordsOf = (row: AclRole) => [row.ID, row.Name, row.Description, ...grantsOf(row)]
  return <List {...{ datacenter, columns, wordsOf }} kind="roles" keyOf={(row) => row.ID} />
}

const METHOD_KINDS = {
  options: ['oidc', 'jwt', 'kubernetes', 'aws-iam'].map((value) => ({ value, label: value })),
  of: (row: AclAuthMethodListed) => [row.Type],
}

export function AuthMethods({ datacenter }: { datacenter: string }) {
  const texts = useTexts()
  const columns: Column<AclAuthMethodListed>[] = [
    {
      id: 'MethodName',
      header: texts.name,
      sortBy: (row) => row.Name,
      cell: ({ Name, DisplayName, Description }) => (
        <RowName
          href={aclLink(datacenter, 'auth-methods', Name, 'auth-method')}
          detail={[DisplayName, Description].filter(Boolean).join(' · ')}
        >
          {Name}
        </RowName>
      ),
    },
    {
      id: 'Type',
      header: texts.type,
      show: 'always',
      width: '120px',
      sortBy: (row) => row.Type,
      cell: (row) => <Badge>{row.Type}</Badge>,
    },
    {
      id: 'Scope',
      header: texts.scope,
      width: '100px',
      cell: (row) => (row.TokenLocality === 'global' ? texts.global : texts.local),
    },
    { id: 'MaxTokenTTL', header: texts.maxTtl, width: '140px', cell: (row) => row.MaxTokenTTL },
  ]
  return (
    <List
      {...{ datacenter, columns }}
      kind="auth-methods"
      keyOf={(row) => row.Name}
      wordsOf={(row) => [row.Name, row.DisplayName, row.Description, row.Type]}
      kinds={METHOD_KINDS}
      defaultSort="MethodName:asc"
    />
  )
}
