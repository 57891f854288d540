apiVersion: v2
name: stint
description: A replicated job scheduler, with its workers, jobs file and backups
version: 0.4.0
appVersion: "0.4.0"
