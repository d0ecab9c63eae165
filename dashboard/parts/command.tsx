import { useSignal } from '@preact/signals'
import { useRef } from 'preact/hooks'
import type { JSX } from 'preact'

const NOTE_MS = 2_000

/** A command to copy. Where the browser does not let pages copy, the command is selected. */
export function Command({ text }: { readonly text: string }): JSX.Element {
  const code = useRef<HTMLElement>(null)
  const note = useSignal('')
  const copy = async (): Promise<void> => {
    try {
      // Missing on pages without TLS, unless they are of this machine.
      await navigator.clipboard.writeText(text)
      note.value = 'Copied'
    } catch {
      if (code.current !== null) getSelection()?.selectAllChildren(code.current)
      note.value = 'Selected'
    }
    setTimeout(() => (note.value = ''), NOTE_MS)
  }
  return (
    <div class="command">
      <code ref={code} tabIndex={0}>
        {/* A browser would break a line within a flag, after its hyphens. */}
        {text
          .split(/(\s+)/)
          .map((part, at) =>
            part.includes('-') ? <span key={`${at} ${part}`}>{part}</span> : part,
          )}
      </code>
      <button type="button" onClick={() => void copy()}>
        {note.value === '' ? 'Copy' : note.value}
      </button>
    </div>
  )
}
