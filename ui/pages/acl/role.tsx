/** The page of a role: its form, and the tokens that have it. */
import type { AclRole } from '../../../src/api/index.ts'
import { Card, Copy, Facts, PageHeader, TextField } from '../../components/kit/index.ts'
import { useOwnToken } from '../../login/identity.ts'
import { DocumentForm, LockoutWarning, useDocument } from './document-form.tsx'
import { type GrantsDocument, removesGrants } from './documents.ts'
import { Grants } from './grants.tsx'
import { aclLink, linksTo, MANAGEMENT_POLICY_ID, type ObjectProps } from './links.ts'
import { ManagementBadge } from './marks.tsx'
import { useTexts } from './texts.ts'
import { UsedBy } from './used-by.tsx'

export function RolePage({ datacenter, id }: ObjectProps) {
  const texts = useTexts()
  const linkTo = (roleId?: string) => aclLink(datacenter, 'roles', ...(roleId ? [roleId] : []))
  const draft = useDocument<AclRole>({ datacenter, kind: 'roles', id, idOf: ({ ID }) => ID, linkTo })
  const role = draft.latest ?? undefined
  const isOwn = linksTo(useOwnToken()?.Roles, role?.ID)
  return (
    <>
      <PageHeader
        title={role?.Name ?? id ?? texts.kinds.roles.create}
        crumbs={[{ label: texts.kinds.roles.title, href: linkTo() }]}
        badges={linksTo(role?.Policies, MANAGEMENT_POLICY_ID) && <ManagementBadge />}
      />
      {role && <Facts inline facts={[[texts.id, <Copy key="id" text={role.ID} what={texts.id} />]]} />}
      <DocumentForm<AclRole, GrantsDocument>
        {...{ datacenter, draft }}
        kind="roles"
        name={role?.Name}
        deleteWarning={isOwn && <LockoutWarning />}
        locksOut={(before, after) => isOwn && removesGrants(before, after)}
      >
        {(fields) => {
          const { value, set, disabled } = fields
          return (
            <>
              <Card>
                <TextField
                  label={texts.name}
                  trims
                  required
                  value={value.Name ?? ''}
                  readOnly={disabled}
                  onChange={(Name) => set({ Name })}
                />
                <TextField
                  label={texts.description}
                  value={value.Description ?? ''}
                  readOnly={disabled}
                  onChange={(Description) => set({ Description })}
                />
              </Card>
              <Grants {...fields} datacenter={datacenter} />
            </>
          )
        }}
      </DocumentForm>
      {role && <UsedBy datacenter={datacenter} of="role" object={role} />}
    </>
  )
}
