import { writeFileSync } from 'node:fs'
import { chartFiles } from './chart-files.ts'
import { monitoringFiles } from './monitoring-files.ts'
import { referenceFiles } from './reference-files.ts'
import { sdkDocuments } from './sdk-documents.ts'

// Writes the generated pages of docs/reference from the settings of the programs, the dashboards of
// Grafana, the generated files of the Helm charts, and the documents of the API for the SDK.
for (const [name, content] of referenceFiles()) {
  writeFileSync(new URL(`../../docs/reference/${name}`, import.meta.url), content)
}
for (const [path, content] of [...monitoringFiles(), ...chartFiles(), ...sdkDocuments()]) {
  writeFileSync(new URL(`../../${path}`, import.meta.url), content)
}
