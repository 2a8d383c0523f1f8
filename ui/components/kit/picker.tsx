/** Inputs with a searchable list of options: `Picker` selects several, `ComboField` suggests one. */
import { ChevronDown, X } from 'lucide-preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { type ControlProps, Field, type FieldProps } from './field.tsx'
import { Icon } from './icon.tsx'
import { useCommonTexts } from './texts.ts'
import { useTrimmed } from './trimmed.ts'

const OPTIONS_MAX = 50

export interface PickerOption {
  value: string
  /** By default the value. */
  label?: string | undefined
  detail?: string | undefined
}

interface SharedProps extends FieldProps {
  options: readonly PickerOption[]
  placeholder?: string | undefined
  disabled?: boolean | undefined
}

interface PickerProps extends SharedProps {
  selected: readonly string[]
  onChange(selected: string[]): void
  /** Also accepts text that is not among the options. */
  custom?: boolean
}

export function Picker({ options, selected, onChange, custom, placeholder, disabled, ...field }: PickerProps) {
  const texts = useCommonTexts()
  const [text, setText] = useState('')
  const typed = text.trim()
  const offered = matching(options, typed).filter(({ value }) => !selected.includes(value))
  if (custom && typed !== '' && !selected.includes(typed) && !offered.some(({ value }) => value === typed))
    offered.unshift({ value: typed, label: texts.use(typed) })
  return (
    <Field {...field}>
      {(control) => (
        <div class="picker">
          {selected.length > 0 && (
            <ul class="chips">
              {selected.map((value) => {
                const label = options.find((option) => option.value === value)?.label ?? value
                const remove = () => {
                  document.getElementById(control.id)?.focus()
                  onChange(selected.filter((each) => each !== value))
                }
                return (
                  <li key={value}>
                    <span class="truncate">{label}</span>
                    {!disabled && (
                      <button type="button" aria-label={texts.remove(label)} onClick={remove}>
                        <Icon of={X} />
                      </button>
                    )}
                  </li>
                )
              })}
            </ul>
          )}
          <Combobox
            {...{ control, text, offered, placeholder, disabled }}
            picksFirst
            onText={setText}
            onPick={(value) => {
              setText('')
              onChange([...selected, value])
            }}
          />
        </div>
      )}
    </Field>
  )
}

/** A text field for a name. It suggests options, and accepts any text, without the white space around it. */
export function ComboField(props: SharedProps & { value: string; onChange(value: string): void }) {
  const { options, value, onChange, placeholder, disabled, ...field } = props
  const { text, onText } = useTrimmed(value, onChange)
  return (
    <Field {...field}>
      {(control) => (
        <Combobox
          {...{ control, placeholder, disabled }}
          text={text}
          offered={matching(options, value)}
          onText={onText}
          onPick={onChange}
        />
      )}
    </Field>
  )
}

/** An exact match comes first, so that Enter never picks a longer name instead. */
function matching(options: readonly PickerOption[], text: string): PickerOption[] {
  const wanted = text.toLowerCase()
  const isExact = ({ value, label = value }: PickerOption) => Number(label === text)
  return options
    .filter(({ value, label = value, detail = '' }) => `${label}\n${detail}`.toLowerCase().includes(wanted))
    .sort((a, b) => isExact(b) - isExact(a))
}

interface ComboboxProps {
  control: ControlProps
  text: string
  offered: readonly PickerOption[]
  placeholder: string | undefined
  disabled: boolean | undefined
  /** Typing highlights the first option, and the text itself is not a value. */
  picksFirst?: boolean
  onText(text: string): void
  onPick(value: string): void
}

function Combobox({ control, text, offered, placeholder, disabled, picksFirst, onText, onPick }: ComboboxProps) {
  const texts = useCommonTexts()
  const [wantsOpen, setOpen] = useState(false)
  const [active, setActive] = useState(-1)
  const shown = offered.slice(0, OPTIONS_MAX)
  const open = wantsOpen && shown.length > 0
  const activeId = open && shown[active] ? `${control.id}-${active}` : undefined
  useLayoutEffect(() => {
    if (activeId) document.getElementById(activeId)?.scrollIntoView({ block: 'nearest' })
  }, [activeId])
  // A form must not be saved without an entry that has been typed but not picked.
  const unpicked = picksFirst && text.trim() !== '' ? texts.unpicked : ''
  useLayoutEffect(
    () => (document.getElementById(control.id) as HTMLInputElement).setCustomValidity(unpicked),
    [unpicked],
  )
  const close = () => {
    setOpen(false)
    setActive(-1)
  }
  const pick = (value: string) => {
    close()
    onPick(value)
  }
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.isComposing) return
    if (event.key === 'ArrowDown' || event.key === 'ArrowUp') {
      setOpen(true)
      setActive(
        event.key === 'ArrowDown' ? (active + 1) % (shown.length || 1) : (active > 0 ? active : shown.length) - 1,
      )
    } else if (event.key === 'Enter' && activeId) pick(shown[active]!.value)
    else if (event.key === 'Escape' && open) close()
    else if (event.key !== 'Enter' || !picksFirst) return
    event.preventDefault()
  }
  return (
    <div class="combobox">
      <input
        {...control}
        type="text"
        role="combobox"
        aria-autocomplete="list"
        aria-expanded={open}
        aria-controls={open ? `${control.id}-list` : undefined}
        aria-activedescendant={activeId}
        autocomplete="off"
        autocapitalize="off"
        spellcheck={false}
        placeholder={placeholder}
        disabled={disabled}
        value={text}
        onClick={() => setOpen(true)}
        onBlur={close}
        onKeyDown={onKeyDown}
        onInput={(event) => {
          setOpen(true)
          setActive(picksFirst && event.currentTarget.value !== '' ? 0 : -1)
          onText(event.currentTarget.value)
        }}
      />
      {!disabled && <Icon of={ChevronDown} />}
      {open && (
        <div
          class="popover-panel"
          role="listbox"
          id={`${control.id}-list`}
          aria-label={texts.suggestions}
          tabIndex={-1}
          onMouseDown={(event) => event.preventDefault()}
        >
          {shown.map(({ value, label = value, detail }, at) => (
            // biome-ignore lint/a11y/useKeyWithClickEvents: the input handles the keys
            <div
              key={value}
              id={`${control.id}-${at}`}
              class="menu-item"
              role="option"
              tabIndex={-1}
              aria-selected={at === active}
              onClick={() => pick(value)}
            >
              <span class="truncate">{label}</span>
              {detail && <span class="menu-end truncate"> {detail}</span>}
            </div>
          ))}
          {offered.length > shown.length && <p class="menu-note">{texts.more(offered.length - shown.length)}</p>}
        </div>
      )}
      {wantsOpen && picksFirst && !open && <p class="popover-panel menu-note">{texts.noMatch}</p>}
    </div>
  )
}
