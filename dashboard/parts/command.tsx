import { useSignal } from '@preact/signals'
import { useRef } from 'preact/hooks'
import type { JSX } from 'preact'

const COPY_FEEDBACK_DURATION_MS = 2_000

/**
 * Shows a shell command with a copy button. If the clipboard is unavailable, the button selects the
 * text instead.
 */
export function Command({ text }: { readonly text: string }): JSX.Element {
  const code = useRef<HTMLElement>(null)
  const feedback = useSignal('')
  const copy = async (): Promise<void> => {
    try {
      // `navigator.clipboard` exists only in secure contexts (HTTPS or localhost).
      await navigator.clipboard.writeText(text)
      feedback.value = 'Copied'
    } catch {
      if (code.current !== null) getSelection()?.selectAllChildren(code.current)
      feedback.value = 'Selected'
    }
    setTimeout(() => (feedback.value = ''), COPY_FEEDBACK_DURATION_MS)
  }
  return (
    <div class="command">
      <code ref={code} tabIndex={0}>
        {/* Keep the browser from breaking a line at a hyphen inside a flag. */}
        {text
          .split(/(\s+)/)
          .map((part, index) =>
            part.includes('-') ? <span key={`${index} ${part}`}>{part}</span> : part,
          )}
      </code>
      <button type="button" onClick={() => void copy()}>
        {feedback.value === '' ? 'Copy' : feedback.value}
      </button>
    </div>
  )
}
