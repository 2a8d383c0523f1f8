/** Buttons, and links that look like buttons. */
import type { ComponentChildren, ComponentProps } from 'preact'
import { classes, Icon, type IconType } from './icon.tsx'

interface Appearance {
  /** Use `primary` once per page or dialog; `ghost` has no border. */
  kind?: 'primary' | 'danger' | 'ghost' | undefined
  small?: boolean | undefined
  icon?: IconType | undefined
  /** Accessible name and tooltip. Required if the button has only an icon. */
  label?: string | undefined
  children?: ComponentChildren
}

type ButtonProps = Appearance &
  Omit<ComponentProps<'button'>, 'icon' | 'label' | 'class'> & {
    /** Renders a link instead. */
    href?: string | undefined
    /** Disables the button while its request runs. */
    busy?: boolean | undefined
  }

export function Button({ kind, small, icon, label, children, href, busy, disabled, ...rest }: ButtonProps) {
  const shared = {
    class: classes('button', kind, small && 'small', children === undefined && 'icon-only'),
    'aria-label': label,
    title: label,
  }
  const content = (
    <>
      {icon && <Icon of={icon} />}
      {children}
    </>
  )
  if (href !== undefined) {
    return (
      <a {...shared} href={href}>
        {content}
      </a>
    )
  }
  return (
    <button type="button" {...shared} disabled={busy || disabled} aria-busy={busy} {...rest}>
      {content}
    </button>
  )
}

/** A row of buttons, such as the end of a form. `end` is aligned to the far side, for Delete. */
export function Actions({ children, end }: { children?: ComponentChildren; end?: ComponentChildren }) {
  return (
    <div class="actions">
      {children}
      {end && <div class="actions-end">{end}</div>}
    </div>
  )
}
