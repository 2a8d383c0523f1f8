/** The dialogs that issue a token: a rotation, and a team's new token. A team sees its secret only in the last one. */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import type { AclRole, AclToken, AclTokenRotation } from '../../../src/api/index.ts'
import { parseGoDuration } from '../../../src/base/go/duration.ts'
import { agentOf } from '../../agent.ts'
import { Button, Copy, Dialog, Facts, Notice, Picker, RelativeTime, TextField } from '../../components/kit/index.ts'
import { usePreference } from '../../session.ts'
import { FormDialog } from '../kv/form-dialog.tsx'
import type { GrantsDocument } from './documents.ts'
import { useIssuingTexts } from './issuing-texts.ts'
import { tokenName } from './links.ts'
import { Secret } from './marks.tsx'
import { useTexts } from './texts.ts'
import { isValidTtl, TokenFields } from './token-fields.tsx'

type Issued = AclToken & Partial<Pick<AclTokenRotation, 'GraceEndTime'>>
type Step =
  | { kind: 'rotate'; token: AclToken }
  | { kind: 'create'; roles: readonly AclRole[] }
  | { kind: 'issued'; token: Issued }

const reachOf = ({ Local }: { Local?: boolean }) => (Local ? 'datacenter' : 'replicated')

interface StepProps {
  datacenter: string
  onIssued(token: Issued): void
  onClose(): void
}

/**
 * The page holds the dialogs, since a rotation may remove the button that has opened one, and the token too.
 * @returns the open dialog, and the function that opens one
 */
export function useIssuing(datacenter: string): [ComponentChildren, (step: Step) => void] {
  const user = usePreference('token')
  const [state, setState] = useState<{ user: string; step: Step }>()
  const open = (step: Step) => setState({ user, step })
  // The next user of this tab must not see the secret.
  if (state !== undefined && state.user !== user) setState(undefined)
  const step = state?.user === user ? state.step : undefined
  const props: StepProps = {
    datacenter,
    onIssued: (token) => open({ kind: 'issued', token }),
    onClose: () => setState((current) => (current?.step === step ? undefined : current)),
  }
  if (step === undefined) return [null, open]
  if (step.kind === 'rotate') return [<RotateDialog key="rotate" {...props} token={step.token} />, open]
  if (step.kind === 'create') return [<CreateDialog key="create" {...props} roles={step.roles} />, open]
  return [<IssuedDialog key="issued" token={step.token} onClose={props.onClose} />, open]
}

function RotateDialog({ datacenter, token, onIssued, onClose }: StepProps & { token: AclToken }) {
  const texts = useIssuingTexts()
  const [grace, setGrace] = useState('24h')
  const invalid = (parseGoDuration(grace) ?? -1) < 0
  const run = async () => onIssued(await agentOf(datacenter).acl.tokens.rotate(token.AccessorID, grace))
  return (
    <FormDialog
      title={texts.rotateQuestion(tokenName(token))}
      action={texts.rotate}
      reach={reachOf(token)}
      {...{ invalid, run, onClose }}
    >
      <p>{texts.rotateHelp}</p>
      <TextField
        label={texts.grace}
        help={texts.graceHelp}
        error={invalid ? texts.graceInvalid : undefined}
        trims
        value={grace}
        onChange={setGrace}
      />
    </FormDialog>
  )
}

function CreateDialog({ datacenter, roles, onIssued, onClose }: StepProps & { roles: readonly AclRole[] }) {
  const texts = useTexts()
  const [value, setValue] = useState<GrantsDocument>({})
  const set = (changes: Partial<GrantsDocument>) => setValue({ ...value, ...changes })
  const { Description, Local, ExpirationTTL, Roles = [] } = value
  const invalid = Roles.length === 0 || !isValidTtl(ExpirationTTL)
  const input = {
    Description,
    Local,
    ExpirationTTL: ExpirationTTL || undefined,
    Roles: Roles.map((Name) => ({ Name })),
  }
  const run = async () => onIssued(await agentOf(datacenter).acl.tokens.create(input))
  return (
    <FormDialog
      title={texts.kinds.tokens.create}
      action={texts.kinds.tokens.create}
      reach={reachOf(value)}
      {...{ invalid, run, onClose }}
    >
      <Picker
        label={texts.kinds.roles.title}
        placeholder={texts.pick}
        options={roles.map((role) => ({ value: role.Name, detail: role.Description }))}
        selected={Roles}
        onChange={(names) => set({ Roles: names })}
      />
      <TokenFields {...{ value, set }} disabled={false} isNew />
    </FormDialog>
  )
}

function IssuedDialog({ token, onClose }: { token: Issued; onClose(): void }) {
  const texts = useTexts()
  const own = useIssuingTexts()
  const { AccessorID, SecretID, ExpirationTime, GraceEndTime } = token
  const done = (
    <Button kind="primary" onClick={onClose}>
      {own.done}
    </Button>
  )
  return (
    <Dialog title={own.issued} reach={reachOf(token)} wide onClose={onClose} footer={done}>
      <div class="stack">
        <Facts
          facts={[
            [texts.secret, <Secret key="secret" secret={SecretID} what={texts.secret} />],
            [texts.accessor, <Copy key="accessor" text={AccessorID} what={texts.accessor} />],
            [texts.expires, ExpirationTime ? <RelativeTime time={ExpirationTime} /> : texts.never],
            [own.graceEnds, GraceEndTime && <RelativeTime time={GraceEndTime} />],
          ]}
        />
        <Notice>{own.copyNow}</Notice>
      </div>
    </Dialog>
  )
}
