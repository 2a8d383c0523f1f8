/** The page of a policy: its form with the rules editor, and the roles and tokens that have it. */
import type { AclPolicy } from '../../../src/api/index.ts'
import { Editor } from '../../components/editor.tsx'
import {
  Badge,
  Button,
  Card,
  Copy,
  Facts,
  Forbidden,
  PageHeader,
  Picker,
  TextField,
} from '../../components/kit/index.ts'
import { useLive } from '../../live.ts'
import { useOwnToken } from '../../login/identity.ts'
import { usePermissionState } from '../../permissions.ts'
import { navigate } from '../../router.ts'
import { DraftForm } from '../../saving/draft-form.tsx'
import { useDraft } from '../../saving/use-draft.ts'
import { confirmLockout, deleteQuestionOf, LockoutWarning } from './document-form.tsx'
import { useDatacenterOptions } from './grants.tsx'
import { aclLink, aclRead, isBuiltin, MANAGEMENT_POLICY_ID, type ObjectProps } from './links.ts'
import { ManagementBadge, useHasPolicy } from './marks.tsx'
import { draftOf, fromText, type PolicyDraft, requestOf, textOf } from './policy-draft.ts'
import { RuleWarnings } from './rule-warnings.tsx'
import { storeOf } from './store.ts'
import { useTexts } from './texts.ts'
import { UsedBy } from './used-by.tsx'
import { confirmRename } from './users.ts'

const rule = (subject: string, level: string) => `${subject} {\n  policy = "${level}"\n}\n`
/** In the order of their labels. */
const EXAMPLES = [
  rule('service "web"', 'write'),
  rule('service_prefix ""', 'read') + rule('node_prefix ""', 'read'),
  rule('key_prefix "app/"', 'write'),
  rule('node "node-1"', 'write'),
  'operator = "read"\n',
]

export function PolicyPage({ datacenter, id }: ObjectProps) {
  const texts = useTexts()
  const store = storeOf<AclPolicy>(datacenter, 'policies')
  const list = aclLink(datacenter, 'policies')
  const draft = useDraft<AclPolicy, PolicyDraft>({
    id: `${datacenter}/policies/${id}`,
    isNew: id === undefined,
    draftOf,
    textOf,
    fromText,
    live: useLive(id === undefined ? undefined : aclRead(datacenter, ['policy', id])),
    read: async () => (id === undefined ? null : store.read(id)),
    write: (value, base) => store.write(id ?? '', requestOf(value, base), base),
    remove: (base) => store.remove(base.ID, base),
    onSaved(stored) {
      if (stored !== null && stored.ID !== id)
        navigate(aclLink(datacenter, 'policies', stored.ID), { saved: true, replace: true })
    },
    onRemoved: () => navigate(list, { saved: true }),
  })
  const policy = draft.latest ?? undefined
  const mayWrite = usePermissionState(datacenter, 'acl', 'write')
  const hasIt = useHasPolicy(datacenter, id ?? '')
  const own = useOwnToken()
  const isOwn = own !== undefined && hasIt(own)
  const beforeSave = async () => {
    if (!(await confirmRename(datacenter, 'policy', draft.base?.Name, draft.value!.Name))) return false
    const effect = ({ Rules, Datacenters }: PolicyDraft) => JSON.stringify([Rules, Datacenters])
    return !isOwn || effect(draftOf(draft.base ?? null)) === effect(draft.value!) || confirmLockout()
  }
  return (
    <>
      <PageHeader
        title={policy?.Name ?? id ?? texts.kinds.policies.create}
        crumbs={[{ label: texts.kinds.policies.title, href: list }]}
        badges={id === MANAGEMENT_POLICY_ID ? <ManagementBadge /> : isBuiltin(id) && <Badge>{texts.builtin}</Badge>}
      />
      {policy && <Facts inline facts={[[texts.id, <Copy key="id" text={policy.ID} what={texts.id} />]]} />}
      {id === undefined && mayWrite === false && !draft.isDirty ? (
        <Forbidden reason='acl = "write"' />
      ) : (
        <DraftForm
          {...{ draft, beforeSave }}
          mayWrite={mayWrite === true}
          deleteQuestion={
            policy && !isBuiltin(id)
              ? deleteQuestionOf(datacenter, 'policies', policy, policy.Name, isOwn && <LockoutWarning />)
              : undefined
          }
        >
          {(value) => (
            <PolicyFields value={value} edit={draft.edit} disabled={mayWrite !== true} isFixed={isBuiltin(id)} />
          )}
        </DraftForm>
      )}
      {policy && <UsedBy datacenter={datacenter} of="policy" object={policy} />}
    </>
  )
}

interface PolicyFieldsProps {
  value: PolicyDraft
  edit(value: PolicyDraft): void
  disabled: boolean
  /** Only the name and description of a built-in policy can change. */
  isFixed: boolean
}

function PolicyFields({ value, edit, disabled, isFixed }: PolicyFieldsProps) {
  const texts = useTexts()
  const datacenters = useDatacenterOptions()
  const set = (changes: Partial<PolicyDraft>) => edit({ ...value, ...changes })
  const append = (example: string) =>
    set({ Rules: value.Rules.trim() === '' ? example : `${value.Rules.trimEnd()}\n${example}` })
  return (
    <>
      <Card>
        <div class="form-row">
          <TextField
            label={texts.name}
            trims
            required
            value={value.Name}
            readOnly={disabled}
            onChange={(Name) => set({ Name })}
          />
          <TextField
            label={texts.description}
            value={value.Description}
            readOnly={disabled}
            onChange={(Description) => set({ Description })}
          />
        </div>
        {!isFixed && (
          <Picker
            custom
            label={texts.datacenters}
            help={texts.datacentersHelp}
            placeholder={value.Datacenters.length === 0 ? texts.allDatacenters : undefined}
            options={datacenters}
            selected={value.Datacenters}
            disabled={disabled}
            onChange={(Datacenters) => set({ Datacenters })}
          />
        )}
      </Card>
      <Card title={texts.rules} description={isFixed && texts.builtinHelp}>
        <Editor
          label={texts.rules}
          language="hcl"
          text={value.Rules}
          readOnly={disabled || isFixed}
          onText={(Rules) => set({ Rules })}
        />
        <RuleWarnings rules={value.Rules} />
        {!disabled && !isFixed && (
          <div class="cluster">
            <span class="quiet small">{texts.addRule}</span>
            {EXAMPLES.map((example, at) => (
              <Button key={example} small onClick={() => append(example)}>
                {texts.examples[at]}
              </Button>
            ))}
          </div>
        )}
      </Card>
    </>
  )
}
