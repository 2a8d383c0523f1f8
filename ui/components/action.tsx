/** Buttons that perform a write: they are disabled while the request runs, and show its error if it fails. */
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { reasonOf } from '../agent.ts'

export interface ActionState {
  busy: boolean
  failure: string | undefined
  /** @returns whether the action succeeded */
  run(perform: () => Promise<unknown>): Promise<boolean>
}

export function useAction(): ActionState {
  const [busy, setBusy] = useState(false)
  const [failure, setFailure] = useState<string>()
  return {
    busy,
    failure,
    async run(perform) {
      setBusy(true)
      setFailure(undefined)
      try {
        await perform()
        return true
      } catch (error) {
        setFailure(reasonOf(error))
        return false
      } finally {
        setBusy(false)
      }
    },
  }
}

export function ActionError({ action }: { action: ActionState }) {
  return action.failure === undefined ? null : (
    <p class="notice critical" role="alert">
      {action.failure}
    </p>
  )
}

interface ActionButtonProps {
  /** Confirmation prompt, for actions that cannot be undone. */
  question?: string
  perform(): Promise<unknown>
  kind?: 'primary' | 'danger'
  disabled?: boolean
  children: ComponentChildren
}

export function ActionButton({ question, perform, kind, disabled, children }: ActionButtonProps) {
  const action = useAction()
  return (
    <>
      <button
        type="button"
        class={kind}
        disabled={action.busy || disabled}
        onClick={() => {
          if (question === undefined || confirm(question)) void action.run(perform)
        }}
      >
        {children}
      </button>
      <ActionError action={action} />
    </>
  )
}
