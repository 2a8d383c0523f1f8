/** Labelled form controls. Plain `input`, `select` and `textarea` elements have the same style. */
import type { ComponentChildren, ComponentProps } from 'preact'
import { useId, useRef } from 'preact/hooks'
import { useCaret } from './caret.ts'
import { classes, Icon, type IconType } from './icon.tsx'
import { useTrimmed } from './trimmed.ts'

export interface FieldProps {
  label: string
  help?: ComponentChildren
  error?: string | undefined
}

/** The attributes that connect a control with its label, help and error. */
export interface ControlProps {
  id: string
  'aria-describedby': string | undefined
  'aria-invalid': true | undefined
}

export function Field(props: FieldProps & { children(control: ControlProps): ComponentChildren }) {
  const { label, help, error, children } = props
  const id = useId()
  const note = error || help
  return (
    <div class="form-field">
      <label for={id}>{label}</label>
      {children({ id, 'aria-describedby': note ? `${id}-note` : undefined, 'aria-invalid': error ? true : undefined })}
      {note && (
        <p id={`${id}-note`} class={error ? 'field-error' : 'field-help'}>
          {note}
        </p>
      )}
    </div>
  )
}

interface TextFieldProps
  extends FieldProps,
    Pick<ComponentProps<'textarea'>, 'placeholder' | 'required' | 'disabled' | 'readOnly' | 'autofocus' | 'name'> {
  value: string
  onChange(value: string): void
  type?: 'text' | 'password' | 'number'
  /** Monospaced, for IDs, paths and patterns. */
  mono?: boolean
  /** Makes it a text area of that many lines. */
  rows?: number
  /** For a name: white space around the typed text is not part of the value. */
  trims?: boolean
}

export function TextField({ label, help, error, onChange, type = 'text', mono, rows, trims, ...rest }: TextFieldProps) {
  const trimmed = useTrimmed(rest.value, onChange)
  // An `input` would delete the line breaks of a stored value at the first keystroke. The text area then stays, to keep
  // the focus.
  const hadBreaks = useRef(false)
  hadBreaks.current ||= type === 'text' && /[\r\n]/.test(rest.value)
  const value = trims ? trimmed.text : rest.value
  const shared = {
    ...rest,
    value,
    ref: useCaret(value),
    class: classes(mono && 'mono'),
    autocomplete: 'off',
    autocapitalize: 'off' as const,
    spellcheck: false,
    onInput: (event: { currentTarget: { value: string } }) =>
      (trims ? trimmed.onText : onChange)(event.currentTarget.value),
  }
  return (
    <Field label={label} help={help} error={error}>
      {(control) =>
        rows === undefined && !hadBreaks.current ? (
          <input {...control} {...shared} type={type as 'text'} />
        ) : (
          <textarea {...control} {...shared} rows={rows ?? 3} />
        )
      }
    </Field>
  )
}

interface ChoiceProps<T extends string> extends FieldProps {
  value: T
  options: readonly { value: T; label: string; help?: string; icon?: IconType }[]
  onChange(value: T): void
  disabled?: boolean | undefined
}

export function SelectField<T extends string>({ value, options, onChange, disabled, ...field }: ChoiceProps<T>) {
  return (
    <Field {...field}>
      {(control) => (
        <select
          {...control}
          value={value}
          disabled={disabled}
          onChange={(event) => onChange(event.currentTarget.value as T)}
        >
          {options.map((option) => (
            <option key={option.value} value={option.value}>
              {option.label}
            </option>
          ))}
        </select>
      )}
    </Field>
  )
}

/** Radio buttons as cards, for a few choices that each need an explanation. */
export function RadioCards<T extends string>({ label, value, options, onChange, disabled }: ChoiceProps<T>) {
  const name = useId()
  return (
    <fieldset class="form-field" disabled={disabled}>
      <legend>{label}</legend>
      <div class="radio-cards">
        {options.map((option, at) => (
          <label key={option.value}>
            <input
              type="radio"
              name={name}
              aria-labelledby={`${name}-${at}`}
              aria-describedby={option.help && `${name}-${at}-help`}
              checked={option.value === value}
              onChange={() => onChange(option.value)}
            />
            <strong id={`${name}-${at}`}>
              {option.icon && <Icon of={option.icon} />}
              {option.label}
            </strong>
            {option.help && (
              <span class="field-help" id={`${name}-${at}-help`}>
                {option.help}
              </span>
            )}
          </label>
        ))}
      </div>
    </fieldset>
  )
}

interface CheckboxProps extends Omit<FieldProps, 'error'> {
  checked: boolean
  onChange(checked: boolean): void
  disabled?: boolean | undefined
}

export function Checkbox({ label, help, checked, onChange, disabled }: CheckboxProps) {
  const id = useId()
  return (
    <div class="checkbox">
      <input
        type="checkbox"
        id={id}
        aria-describedby={help ? `${id}-note` : undefined}
        checked={checked}
        disabled={disabled}
        onChange={(event) => onChange(event.currentTarget.checked)}
      />
      <label for={id}>{label}</label>
      {help && (
        <p id={`${id}-note`} class="field-help">
          {help}
        </p>
      )}
    </div>
  )
}
