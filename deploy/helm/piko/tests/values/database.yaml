state: { urlSecret: piko-database }
