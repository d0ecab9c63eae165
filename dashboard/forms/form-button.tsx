import type { JSX } from 'preact'
import { describeFailure } from '../api/api-client.ts'
import { type DialogContent, useApp, useCanWrite } from '../app.ts'
import { toSentence } from '../parts/state.tsx'
import { findOperation, type OpenApiDocument } from './form-operation.ts'
import type { FormSpec } from './form-spec.ts'
import { ResourceForm } from './resource-form.tsx'

/** A button that opens a form. Hidden from read-only operators. */
export function FormButton(props: { label: string; getSpec: () => FormSpec }): JSX.Element | null {
  const { api, documents, dialog } = useApp()
  if (!useCanWrite()) return null
  const open = async (spec: FormSpec): Promise<void> => {
    const cached = documents.get<OpenApiDocument>('/openapi.json').document
    let render: DialogContent['render']
    try {
      cached.value ??= await api.call<OpenApiDocument>('GET', '/openapi.json')
      const operation = findOperation(cached.value, spec.operation)
      render = (close) => (
        <div class="resource-form">
          <ResourceForm spec={spec} operation={operation} close={close} />
        </div>
      )
    } catch (error) {
      render = (close) => (
        <p class="notice row" role="alert">
          {toSentence(describeFailure(error))}
          <button type="button" onClick={close}>
            Close
          </button>
        </p>
      )
    }
    dialog.value ??= { title: spec.title, render }
  }
  return (
    <button type="button" aria-haspopup="dialog" onClick={() => void open(props.getSpec())}>
      {props.label}
    </button>
  )
}

/** Replaces the buttons of a resource that is defined in the configuration file. */
export function ConfigFileLabel(): JSX.Element {
  return <span class="actions label">Config file, read-only</span>
}
