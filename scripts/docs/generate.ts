import { writeFileSync } from 'node:fs'
import { chartFiles } from './chart-files.ts'
import { monitoringFiles } from './monitoring-files.ts'
import { referenceFiles } from './reference-files.ts'
import { sdkDocuments } from './sdk-documents.ts'

// Writes all generated files: the docs/reference pages, the Grafana dashboards, the Helm charts'
// READMEs and schemas, and the SDK's API types.
for (const [name, content] of referenceFiles()) {
  writeFileSync(new URL(`../../docs/reference/${name}`, import.meta.url), content)
}
for (const [path, content] of [...monitoringFiles(), ...chartFiles(), ...sdkDocuments()]) {
  writeFileSync(new URL(`../../${path}`, import.meta.url), content)
}
