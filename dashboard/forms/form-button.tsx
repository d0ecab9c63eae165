import type { JSX } from 'preact'
import { useCallback, useEffect } from 'preact/hooks'
import { describeFailure } from '../api/api-client.ts'
import { useApp, useCanWrite } from '../app.ts'
import { Dialog } from '../parts/dialog.tsx'
import { toSentence } from '../parts/state.tsx'
import { findOperation, type OpenApiDocument } from './form-operation.ts'
import type { FormSpec } from './form-spec.ts'
import { ResourceForm } from './resource-form.tsx'

/** A button that opens a form. Hidden from read-only operators. */
export function FormButton(props: { label: string; getSpec: () => FormSpec }): JSX.Element | null {
  const { api, documents, openForm } = useApp()
  if (!useCanWrite()) return null
  const open = async (spec: FormSpec): Promise<void> => {
    const cached = documents.get<OpenApiDocument>('/openapi.json').document
    try {
      cached.value ??= await api.call<OpenApiDocument>('GET', '/openapi.json')
      openForm.value ??= { spec, operation: findOperation(cached.value, spec.operation) }
    } catch (error) {
      openForm.value ??= { spec, operation: toSentence(describeFailure(error)) }
    }
  }
  return (
    <button type="button" aria-haspopup="dialog" onClick={() => void open(props.getSpec())}>
      {props.label}
    </button>
  )
}

/** Shows the open form outside the page, where polling cannot move or remove it with its row. */
export function FormHost(): JSX.Element | null {
  const { openForm } = useApp()
  const closeForm = useCallback(() => {
    openForm.value = undefined
  }, [openForm])
  useEffect(() => closeForm, [closeForm])
  if (openForm.value === undefined) return null
  const { spec, operation } = openForm.value
  return (
    <div class="resource-form">
      <Dialog title={spec.title} onClose={closeForm}>
        {(close) =>
          typeof operation === 'string' ? (
            <p class="notice row" role="alert">
              {operation}
              <button type="button" onClick={close}>
                Close
              </button>
            </p>
          ) : (
            <ResourceForm spec={spec} operation={operation} close={close} />
          )
        }
      </Dialog>
    </div>
  )
}

/** Replaces the buttons of a resource that is defined in the configuration file. */
export function ConfigFileLabel(): JSX.Element {
  return <span class="actions label">Config file, read-only</span>
}
